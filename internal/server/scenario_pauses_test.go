package server

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/proxy/link"
	"limitd/jepsen/workload"
)

// In these scenarios, a round trip takes about 0.7 ms, and a sync 0.4 ms.

// session returns a function that runs commands on one connection.
func (n *simNode) session() func(command ...string) any {
	conn, err := n.Dial()
	if err != nil {
		n.sc.Fatal(err)
	}
	n.sc.Cleanup(func() { conn.Close() })
	s := workload.NewSession(conn)
	return func(command ...string) any {
		reply, _, err := s.Do(command...)
		if err != nil {
			return err
		}
		return reply
	}
}

// repeat runs a function again and again, until stop.
func repeat(do func()) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for !stopped.Load() {
			do()
		}
	})
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

func transfer(leader *simNode) { leader.must("RL.CLUSTER", "TRANSFER") }

func TestScenarioPauses(t *testing.T) {
	isolate := func(n *simNode) { n.sc.Cleanup(n.Isolate()) }
	for _, c := range []struct {
		name, durability string
		fault            func(*simNode)
		most             time.Duration
	}{
		{"transfer", "sync", transfer, 25 * time.Millisecond},
		{"transfer", "async", transfer, 25 * time.Millisecond},
		{"kill", "sync", (*simNode).kill, 30 * time.Millisecond},
		{"kill", "async", (*simNode).kill, 90 * time.Millisecond},
		{"partition", "sync", isolate, 330 * time.Millisecond},
	} {
		t.Run(c.name+"/"+c.durability, func(t *testing.T) {
			simulate(t, 3, func(sc *scenario) {
				sc.config.Limits.Durability = c.durability
				sc.start(sc.nodes...)
				time.Sleep(6 * time.Second) // so that no read is recent
				leader, followers := sc.roles()
				tr := sc.startTraffic(followers...)
				tr.hurry()
				c.fault(leader)
				time.Sleep(time.Second)
				tr.stop()
				if len(tr.failed) > 0 {
					sc.Errorf("calls failed: %v", tr.failed)
				}
				sc.expectWithin("the slowest call", tr.slowest, c.most)
			})
		})
	}
}

func TestScenarioSparseCallsWaitForNoRegularHeartbeat(t *testing.T) {
	simulate(t, 3, func(sc *scenario) {
		sc.config.Limits.Durability = "async"
		sc.start(sc.nodes...)
		leader, _ := sc.roles()
		for range 5 {
			time.Sleep(6 * time.Second)
			began := time.Now()
			if !leader.server.node.ConfirmLeader(time.Second) {
				sc.Fatal("the read was not confirmed")
			}
			sc.expectWithin("a sparse read", time.Since(began), 3*time.Millisecond)
		}
		for range 5 {
			time.Sleep(6 * time.Second)
			leader.must("INCR", "k")
		}
		if early := leader.server.limiter.Stats().Async.Calls; early < 4 {
			sc.Errorf("%d of 5 sparse calls were answered early, want all after the first", early)
		}
	})
}

// microseconds reads the reply of TIME.
func microseconds(reply any) (us int64) {
	var seconds int64
	fmt.Sscanf(fmt.Sprintf("%s", reply), "[%d %d]", &seconds, &us)
	return seconds*1e6 + us
}

func TestScenarioTimeNeverGoesBack(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		var sessions []func(...string) any
		for _, n := range sc.nodes {
			sessions = append(sessions, n.session())
		}
		latest := map[string]int64{}
		observe := func(what string, value int64) {
			if value < latest[what] {
				sc.Errorf("%s has gone back from %d to %d", what, latest[what], value)
			}
			latest[what] = value
		}
		for round := range 12 {
			key := fmt.Sprint("the expiry of key ", round)
			sessions[0]("SET", key, "1", "PX", fmt.Sprint(2100+6*round))
			time.Sleep(2 * time.Second)
			leader, _ := sc.roles()
			var stops []func()
			for _, n := range sc.nodes {
				do, last := n.session(), int64(1)
				stops = append(stops, repeat(func() {
					now := microseconds(do("TIME"))
					if now < last {
						sc.Errorf("TIME at %s has gone back by %d µs", n.ID, last-now)
					}
					last = now
				}))
			}
			stops = append(stops, repeat(func() {
				for _, do := range sessions {
					observe("a script's TIME", microseconds(do("EVAL", "return redis.call('TIME')", "0")))
					observe(key, 1-do("EXISTS", key).(int64))
				}
			}))
			time.Sleep(20 * time.Millisecond)
			transfer(leader)
			time.Sleep(100 * time.Millisecond)
			for _, stop := range stops {
				stop()
			}
		}
	})
}

func TestScenarioFailoverDoesNotLoseTheTimeOfASync(t *testing.T) {
	for _, restarts := range []int{0, 2} {
		t.Run(fmt.Sprint(restarts, " restarts"), func(t *testing.T) {
			simulateCluster(t, 3, func(sc *scenario) {
				for _, n := range sc.nodes {
					n.process.SlowDisk(50*time.Millisecond, 0)
				}
				old, followers := sc.roles()
				old.must("INCR", "k")
				before := old.status().WallOffset
				for _, n := range followers[:restarts] { // they forget their floors, so only their samples tell the time
					n.terminate()
				}
				old.kill()
				sc.start(followers[:restarts]...)
				time.Sleep(time.Second)
				next, _ := sc.roles()
				sc.expectWithin("the lost time", time.Duration(before-next.status().WallOffset), 2*time.Millisecond)
			})
		})
	}
}

// P8 allows a read below an early answer only because that write is lost, and WAIT must then say so.
func TestScenarioReadMissesOnlyALostEarlyAnswer(t *testing.T) {
	simulate(t, 3, func(sc *scenario) {
		sc.config.Limits.Durability = "async"
		sc.start(sc.nodes...)
		old, followers := sc.roles()
		do := old.session()
		expect := func(want string, command ...string) {
			sc.Helper()
			if got := fmt.Sprint(do(command...)); !strings.HasPrefix(got, want) {
				sc.Errorf("%s: got %s, want %s", command, got, want)
			}
		}
		expect("1", "INCR", "kept")
		time.Sleep(time.Second)
		heal := old.Isolate()
		expect("1", "INCR", "lost")
		expect("1", "EXISTS", "lost")
		for followers[0].status().Term == old.status().Term {
			if do("EXISTS", "lost") == int64(0) {
				sc.Fatal("the leader has missed its own write")
			}
		}
		heal()
		sc.await("the old leader to follow", func() bool { return old.status().Role == "follower" && old.status().Ready })
		expect("0", "EXISTS", "lost")
		expect("1", "EXISTS", "kept")
		expect("0", "WAIT", "1", "1000")
		if lost := old.server.limiter.Stats().Async.Lost; lost != 1 {
			sc.Errorf("%d calls are counted as lost, want 1", lost)
		}
	})
}

func TestScenarioProbeIsHeldOnlyBeforeAnElection(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		leader, followers := sc.roles()
		held := func() time.Duration {
			began := time.Now()
			followers[0].server.node.AwaitElection(link.LongestHold)
			return time.Since(began)
		}
		sc.expectWithin("the hold beside a leader", held(), 0)
		sc.Cleanup(leader.Isolate())
		time.Sleep(240 * time.Millisecond)
		sc.expectWithin("the hold before the election", held(), 85*time.Millisecond)
		if id := followers[0].status().LeaderID; id == leader.ID || id == "" {
			sc.Errorf("after the hold, the leader is %q", id)
		}
		followers[1].kill()
		time.Sleep(3 * time.Second)
		sc.expectWithin("the hold without a quorum", held(), 0)
	})
}

func TestScenarioTimeDoesNotGoBackWhileANodeCatchesUp(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		late, followers := sc.roles()
		heal := late.Isolate()
		for range 30 {
			followers[0].must("INCR", "k")
			time.Sleep(time.Second)
		}
		late.process.SlowDisk(5*time.Millisecond, 0)
		do := late.session()
		last := microseconds(do("TIME"))
		heal()
		for end := time.Now().Add(20 * time.Second); !late.status().Ready; {
			now := microseconds(do("TIME"))
			if now < last || time.Now().After(end) {
				sc.Fatalf("TIME has gone from %d to %d, and the node is not ready", last, now)
			}
			last = now
		}
	})
}
