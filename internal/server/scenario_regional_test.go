package server

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
	"limitd/jepsen/workload"
)

const (
	regionalUnits  = 100_000
	centralPolicy  = "[[policy.api.rule]]\nname = 'quota'\nby = 'user'\nlimits = 'fixed:100000/month'\nkeep = '400d'\n"
	regionalPolicy = "[policy.api]\nregional = '25%'\n" + centralPolicy
)

// simulateRegion runs a scenario on some voters and a non-voter that is 80 ms away.
func simulateRegion(t *testing.T, voters int, document string, run func(sc *scenario, voters []*simNode, remote *simNode)) {
	simulateCluster(t, voters+1, func(sc *scenario) {
		leader, followers := sc.roles()
		remote := followers[0]
		leader.must("RL.CLUSTER", "DEMOTE", remote.ID)
		leader.must("RL.POLICY", "SET", document)
		remote.terminate()
		remote.distance = 80 * time.Millisecond
		sc.start(remote)
		run(sc, append([]*simNode{leader}, followers[1:]...), remote)
	})
}

// checks is a client that checks the policy every 10 ms, until its connection ends.
type checks struct {
	admitted, inDoubt atomic.Int64
	stop              func()
}

func (n *simNode) startChecks() *checks {
	n.sc.Helper()
	conn, err := n.Dial()
	if err != nil {
		n.sc.Fatal(err)
	}
	c := &checks{}
	var ended atomic.Bool
	var client sync.WaitGroup
	client.Go(func() {
		defer conn.Close()
		for session := workload.NewSession(conn); !ended.Load(); time.Sleep(10 * time.Millisecond) {
			_, _, err := session.Do("RL.CHECK", "api", "user=ann")
			if err == nil {
				c.admitted.Add(1)
			} else if errorCode(err) == "INDOUBT" {
				c.inDoubt.Add(1)
			}
		}
	})
	c.stop = func() {
		ended.Store(true)
		client.Wait()
	}
	n.sc.Cleanup(c.stop)
	n.sc.await("regional admissions", func() bool { return n.server.limiter.Stats().Regional.Admitted >= 50 })
	return c
}

// charged returns the units that the cluster has recorded for the client of startChecks.
func (n *simNode) charged() int64 {
	n.sc.Helper()
	const remaining = 2 // the index in the reply
	return regionalUnits - n.must("RL.CHECK", "api", "user=ann", "COST", "0").([]any)[remaining].(int64)
}

func TestScenarioStopOfAllNodesKeepsRegionalAdmissions(t *testing.T) {
	cases := []struct {
		voters int
		order  string // l: the leader, f: a follower, r: the non-voter
		pause  time.Duration
	}{
		{3, "lffr", 0},
		{3, "fflr", 30 * time.Millisecond},
		{3, "lffr", 300 * time.Millisecond},
		{3, "fflr", 5 * time.Second},
		{3, "lffr", 5 * time.Second},
		{5, "lffffr", 0},
		{1, "lr", 0},
		{1, "lr", 5 * time.Second},
	}
	for _, tc := range testenv.Size(cases[:2], cases) {
		t.Run(fmt.Sprint(tc.order, "/", tc.pause), func(t *testing.T) {
			simulateRegion(t, tc.voters, regionalPolicy, func(sc *scenario, voters []*simNode, remote *simNode) {
				c := remote.startChecks()
				roles := map[rune][]*simNode{'l': voters[:1], 'f': voters[1:], 'r': {remote}}
				for _, role := range tc.order {
					roles[role][0].signals <- syscall.SIGTERM
					roles[role] = roles[role][1:]
					time.Sleep(tc.pause)
				}
				for _, n := range sc.nodes {
					if err := n.wait(); err != nil {
						sc.Errorf("%s exited with %v", n.ID, err)
					}
				}
				c.stop()
				sc.start(voters...)
				charged, admitted := voters[0].charged(), c.admitted.Load()
				if charged < admitted || charged > admitted+c.inDoubt.Load() {
					sc.Errorf("%d units are charged; %d were admitted and %d in doubt", charged, admitted, c.inDoubt.Load())
				}
				if strings.Contains(sc.log.String(), "no leader has confirmed") {
					sc.Error("the non-voter logged a loss")
				}
			})
		})
	}
}

func TestScenarioRollingRestartKeepsAdmissionsLocal(t *testing.T) {
	simulateRegion(t, 3, regionalPolicy, func(sc *scenario, voters []*simNode, remote *simNode) {
		remote.startChecks()
		for _, n := range slices.Backward(voters) {
			n.terminate()
			n.launch()
			sc.await(n.ID+" decides", func() bool { return !n.server.loading.Load() && n.server.ready() == nil })
		}
		time.Sleep(5 * time.Second)
		// The transfer sends a few checks to the leader. A pause would send about 50.
		stats := remote.server.limiter.Stats().Regional
		if slices.Max(stats.Forwarded[:]) > 10 {
			sc.Errorf("checks were forwarded: %v", stats.Forwarded)
		}
	})
}

func TestScenarioVoterWaitsBrieflyForNonVoters(t *testing.T) {
	for _, tc := range []struct {
		name, document string
		cutOff         bool
		most           time.Duration
	}{
		{"reachable", regionalPolicy, false, 250 * time.Millisecond},
		{"cut off", regionalPolicy, true, 2100 * time.Millisecond},
		{"no regional policy", centralPolicy, true, 50 * time.Millisecond},
	} {
		t.Run(tc.name, func(t *testing.T) {
			simulateRegion(t, 3, tc.document, func(sc *scenario, voters []*simNode, remote *simNode) {
				if tc.cutOff {
					remote.Isolate()
				}
				sc.expectWithin("the stop", voters[1].terminate(), tc.most)
			})
		})
	}
}

func TestScenarioNonVoterLogsWhatItLoses(t *testing.T) {
	// The units are those of enforced rules, so only the number of checks shows a loss in shadow mode.
	for _, mode := range []string{"enforce", "shadow"} {
		t.Run(mode, func(t *testing.T) {
			simulateRegion(t, 3, regionalPolicy+"mode = '"+mode+"'", func(sc *scenario, _ []*simNode, remote *simNode) {
				remote.must("RL.CHECK", "api", "user=ann")
				time.Sleep(time.Second)
				remote.Isolate()
				for range 3 {
					remote.must("RL.CHECK", "api", "user=ann", "COST", "5")
				}
				remote.terminate()
				want := "checks=3 units=15"
				if mode == "shadow" {
					want = "checks=3 units=0"
				}
				if !strings.Contains(sc.log.String(), want) {
					sc.Errorf("the log does not say %s", want)
				}
			})
		})
	}
}
