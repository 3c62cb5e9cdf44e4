// Package e2e tests the built binary from outside: real processes on loopback, real
// clients, kill -9, damaged files, and disks that lose power, hang, fill up and fail.
//
// Files without a build tag hold the harness, the smoke tests and the checks of the
// manual. A build tag adds one suite to them:
//
//	e2e        failover, membership, disks, protocols and the command line
//	sdk        the scenarios of sdk/README.md on each SDK
//	compat     every release, built from Git history
//	deploy     packages, the deployment guide, gateways, the Helm chart's output and alerts
//	reference  with deploy: envoyproxy/ratelimit with limitd as its Redis
//	libraries  unmodified rate-limit libraries
//	streams    the LLM examples, with hang-ups and an outage
//	completions  with streams: completions through LiteLLM and Envoy, and their bills
//	churn      random membership changes while nodes are killed
//
// The folder kubernetes runs the chart, with a harness of its own.
//
// Beside e2e, the tag slow adds the longest tests, such as the tour of the console and the
// crash points. The tag bolt adds the tests of the bolt log store, and the tag latency makes
// an exceeded latency bound a failure (machine_test.go). With -race, the nodes are built
// with the race detector too, and the main tests of e2e are included.
//
// With -short a test does the same with fewer calls and rounds. Most tests wait rather than
// work, so give -parallel two or three times the number of cores.
//
// Ports are reserved before a node starts ([reservePorts] says how), tests poll with
// deadlines, and every process is ended by its pid.
package e2e
