package server

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"limitd/internal/config"
	"limitd/internal/testutil/testenv"
)

// replacedWithin bounds the time without an admission when the leader's disk stalls or fails.
const replacedWithin = 4 * time.Second

// The survivors hold the calls and resend them to the next leader, so no client sees an error.
func TestScenarioKilledLeader(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		leader, followers := sc.roles()
		tr := sc.startTrafficWithIDs(followers...)
		tr.hurry()
		leader.kill()
		tr.endUndisturbed()
		if fast, _ := sc.earlyElections(); fast == 0 {
			sc.Error("the survivors held no fast election")
		}
	})
}

func TestScenarioSilentLeader(t *testing.T) {
	for name, silence := range map[string]func(*simNode) (undo func()){
		"paused":   func(n *simNode) func() { return n.process.Pause() },
		"isolated": (*simNode).Isolate,
	} {
		t.Run(name, func(t *testing.T) {
			simulateCluster(t, 3, func(sc *scenario) {
				leader, followers := sc.roles()
				tr := sc.startTrafficWithIDs(followers...)
				tr.hurry()
				undo := silence(leader)
				tr.flows()
				tr.flows()
				if _, elections := sc.earlyElections(); elections == 0 {
					sc.Error("the survivors held no silence election")
				}

				// The leader has not restarted, so the alarm was false.
				undo()
				doubled := 2 * time.Duration(sc.config.Raft.SilenceTimeout)
				for _, n := range followers {
					sc.await(n.ID+" doubles its timeout", func() bool { return n.status().SilenceTimeout == doubled })
				}
				tr.end()
				sc.expectWithin("the slowest call", tr.slowest, beforeElection)
			})
		})
	}
}

// Each hang is a false alarm, so the followers' timeouts end at their longest.
func TestScenarioRecurringHangsStillCauseEarlyElections(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		for range 25 {
			leader, followers := sc.roles()
			resume, began := leader.process.Pause(), time.Now()
			sc.await("a successor", func() bool {
				return slices.ContainsFunc(followers, func(n *simNode) bool { return n.status().Role == "leader" })
			})
			sc.expectWithin("the election", time.Since(began), time.Duration(sc.config.Raft.Heartbeat))
			resume()
			time.Sleep(10 * time.Second) // a node may start one early election in that time
		}
	})
}

func TestScenarioLostMajorityIsReportedInTime(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		t.Run(role+" survives", func(t *testing.T) {
			simulateCluster(t, 3, func(sc *scenario) {
				survivor := sc.withRole(role)
				tr := sc.startTraffic(survivor)
				for _, n := range sc.others(survivor) {
					n.kill()
				}
				time.Sleep(5 * time.Second) // for the lease to end and for elections to fail
				tr.stop()
				if tr.failed["CLUSTERDOWN"] == 0 {
					sc.Errorf("nobody was told CLUSTERDOWN: %v", tr.failed)
				}
				timeout := time.Duration(sc.config.Limits.RequestTimeout)
				sc.expectWithin("the slowest answer", tr.slowest, timeout+100*time.Millisecond)
			})
		})
	}
}

func (sc *scenario) withRole(role string) *simNode {
	sc.Helper()
	leader, followers := sc.roles()
	if role == "leader" {
		return leader
	}
	return followers[0]
}

// Not even the follower's own clients are delayed.
func TestScenarioFollowerDiskStalls(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		term := sc.term()
		tr := sc.startTraffic(sc.nodes...)
		thaw := sc.withRole("follower").process.StallDisk()
		time.Sleep(5 * time.Second)
		thaw()
		time.Sleep(2 * time.Second)
		tr.endUndisturbed()
		sc.expectTerm(term)
	})
}

// No other leader would be faster, so the leader stays, however long that lasts.
func TestScenarioAllDisksAreSlow(t *testing.T) {
	testenv.Large(t)
	simulateCluster(t, 3, func(sc *scenario) {
		const callsPerSecond = 80
		length := 10 * time.Minute
		if testing.Short() {
			length = time.Minute
		}
		term := sc.term()
		var heals []func()
		for _, n := range sc.nodes {
			heals = append(heals, n.process.SlowDisk(150*time.Millisecond, 30*time.Millisecond))
		}
		slow := sc.startTraffic(slices.Repeat(sc.nodes, 9)...) // each makes about three calls a second
		for end := time.Now().Add(length); time.Now().Before(end) && !sc.Failed(); {
			time.Sleep(time.Second)
			sc.expectTerm(term)
		}
		for _, heal := range heals {
			heal()
		}
		slow.endUndisturbed()
		if want := int64(length.Seconds()) * callsPerSecond; slow.admitted < want {
			sc.Errorf("%d calls were admitted, want at least %d", slow.admitted, want)
		}

		healed := sc.startTraffic(sc.nodes...)
		time.Sleep(10 * time.Second)
		healed.endUndisturbed()
		sc.expectWithin("the slowest call after healing", healed.slowest, 20*time.Millisecond)
		sc.expectTerm(term)
	})
}

// The leader still answers pings, so it has to hand over. Then its own clients are served too.
func TestScenarioLeaderDiskStalls(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		const stall = 5 * time.Second
		leader, followers := sc.roles()
		others, own := sc.startTraffic(followers...), sc.startTraffic(leader)
		thaw := leader.process.StallDisk()
		time.Sleep(stall)
		thaw()
		sc.await("the old leader follows", func() bool { return leader.status().Role == "follower" })
		others.end()
		own.end()
		sc.expectWithin("the longest time without an admission", others.gap, replacedWithin)
		sc.expectWithin("the same for the old leader's clients", own.gap, stall-relaxed)
	})
}

func TestScenarioTwoOfFiveDisksStallForGood(t *testing.T) {
	simulate(t, 5, func(sc *scenario) {
		sc.config.Raft.DiskStall = config.Duration(8 * time.Second)
		sc.start(sc.nodes...)
		leader, followers := sc.roles()
		tr := sc.startTraffic(followers[0], followers[1])
		followers[0].process.StallDisk()
		time.Sleep(3 * time.Second)
		tr.endUndisturbed()

		tr = sc.startTraffic(followers[1])
		leader.process.StallDisk()
		followers[0].expectFailStop("raft.disk_stall")
		leader.expectFailStop("raft.disk_stall")
		tr.end()
		sc.expectWithin("the longest time without an admission", tr.gap, replacedWithin)
	})
}

// The disk is first nearly full, then full, and then has room again.
func TestScenarioFollowerDiskFills(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		full, term := sc.withRole("follower"), sc.term()
		tr := sc.startTraffic(sc.others(full)...)
		full.terminate()
		sc.config.Limits.MinFreeDisk = 1 << 60
		full.launch()
		sc.await("the disk counts as low", full.server.node.OwnDiskLow)
		time.Sleep(3 * time.Second) // the leader polls the follower's status

		full.process.BreakDisk(syscall.ENOSPC)
		full.expectFailStop("no space left on device")
		tr.flows()

		sc.config.Limits.MinFreeDisk = 1
		sc.start(full)
		tr.endUndisturbed()
		sc.expectTerm(term)
	})
}

func TestScenarioWriteFails(t *testing.T) {
	for _, tc := range []struct {
		role, store string
		err         error
	}{
		{"leader", "wal", syscall.EIO},
		{"leader", "bolt", syscall.ENOSPC},
		{"follower", "bolt", syscall.EIO},
	} {
		t.Run(tc.role+" with "+tc.store, func(t *testing.T) {
			simulate(t, 3, func(sc *scenario) {
				sc.config.Raft.LogStore = tc.store
				sc.start(sc.nodes...)
				victim := sc.withRole(tc.role)
				tr := sc.startTraffic(sc.others(victim)...)
				victim.process.BreakDisk(tc.err)
				victim.expectFailStop(tc.err.Error())
				tr.flows()
				sc.start(victim)
				tr.end()
				sc.expectWithin("the longest time without an admission", tr.gap, replacedWithin)
			})
		})
	}
}
