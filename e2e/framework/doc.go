// Package framework is the harness of the end-to-end tests. It builds limitd, runs clusters of real
// processes on loopback, sends them load, and checks the counts afterwards.
//
// A suite calls [Main] from its TestMain. A typical test is:
//
//	c := framework.StartCluster(t, 3)
//	traffic := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
//	c.Leader().Kill()
//	traffic.AwaitAdmissions("after the kill")
//	traffic.Check(c.Leader())
//
// Helpers fail the test unless they return an error, and every wait has a deadline. Ports are
// reserved before a node starts, and processes are killed by PID when the test ends, so tests can
// run in parallel. A suite must be a folder directly in e2e, because the helpers expect the
// repository's root at ../.. from the working directory.
//
// A stall is a period in which the machine delays timers or disk writes. Main watches for stalls.
// They extend the deadline of [Poll], and can make a test run again, but make no check pass;
// see [limitd/internal/testutil/timing].
//
// Only code that several suites use belongs here.
package framework
