package server

import (
	"syscall"
	"testing"
	"time"
)

func TestScenarioRollingRestart(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		tr := sc.startTraffic(sc.nodes...)
		leader, followers := sc.roles()
		for _, n := range []*simNode{followers[0], leader, followers[1]} {
			term := sc.term()
			if n.server.node.Leading() {
				term++ // it hands over once
			}
			tr.hurry()
			n.terminate()
			tr.flows()
			sc.start(n)
			sc.expectTerm(term)
			sc.expectNoEarlyElection()
		}
		tr.endUndisturbed()
	})
}

// Clients have the grace to move elsewhere. Meanwhile old and new connections are answered.
func TestScenarioStoppingLeaderKeepsAnswering(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		leader, _ := sc.roles()
		term := sc.term()
		tr := sc.startTraffic(sc.nodes...)
		tr.hurry()
		leader.signals <- syscall.SIGTERM
		for began := time.Now(); time.Since(began) < 1500*time.Millisecond; time.Sleep(relaxed) {
			leader.must("RL.TAKE", "new connection", trafficLimit)
		}
		if err := leader.wait(); err != nil {
			sc.Errorf("the leader exited with %v", err)
		}
		time.Sleep(3 * time.Second) // for an election, if there were to be one
		tr.endUndisturbed()
		sc.expectTerm(term + 1)
		sc.expectNoEarlyElection()
	})
}

func TestScenarioSecondSignalStopsAtOnce(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		leader, followers := sc.roles()
		for _, n := range followers {
			n.kill() // with nobody to hand over to, the stop would wait
		}
		began := time.Now()
		leader.signals <- syscall.SIGTERM
		leader.signals <- syscall.SIGINT
		if leader.wait() == nil {
			sc.Error("the stop was not interrupted")
		}
		sc.expectWithin("the stop", time.Since(began), 100*time.Millisecond)
	})
}

func TestScenarioTransfer(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		tr := sc.startTraffic(sc.nodes...)
		for range 2 {
			_, followers := sc.roles()
			term := sc.term()
			tr.hurry()
			followers[0].must("RL.CLUSTER", "TRANSFER", followers[1].ID)
			tr.flows()
			if leader, _ := sc.roles(); leader != followers[1] {
				sc.Errorf("%s leads, want %s", leader.ID, followers[1].ID)
			}
			sc.expectTerm(term + 1)
		}
		tr.endUndisturbed()
		sc.expectNoEarlyElection()
	})
}

// The first node hands over when it stops, although its configuration lists nobody else.
func TestScenarioSingleNodeGrowsToThree(t *testing.T) {
	simulate(t, 3, func(sc *scenario) {
		first, newcomers := sc.nodes[0], sc.nodes[1:]
		for _, n := range sc.nodes {
			n.members = []*simNode{n}
		}
		for _, n := range newcomers {
			n.joins = first
		}
		sc.start(first)
		term := sc.term()
		tr := sc.startTraffic(first)
		tr.hurry()
		sc.start(newcomers...)
		sc.await("three voters", func() bool { return first.status().Voters == 3 })
		tr.endUndisturbed()
		sc.expectTerm(term)

		tr = sc.startTraffic(sc.nodes...)
		tr.hurry()
		first.terminate()
		tr.endUndisturbed()
		sc.expectTerm(term + 1)
		sc.expectNoEarlyElection()
	})
}

func TestScenarioJoinThroughNobody(t *testing.T) {
	simulate(t, 2, func(sc *scenario) {
		n := sc.nodes[1]
		n.members = []*simNode{n}
		n.joins = sc.nodes[0] // which does not run
		n.launch()
		time.Sleep(time.Second)
		began := time.Now()
		if _, err := n.do("RL.TAKE", "k", trafficLimit); errorCode(err) != "CLUSTERDOWN" {
			sc.Errorf("a client is told %v, want CLUSTERDOWN", err)
		}
		sc.expectWithin("the answer", time.Since(began), time.Second)
		sc.expectWithin("the stop", n.terminate(), time.Second)
	})
}

func TestScenarioLeaderLeaves(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		leader, followers := sc.roles()
		term := sc.term()
		tr := sc.startTraffic(sc.nodes...)
		tr.hurry()
		leader.must("RL.CLUSTER", "LEAVE")
		if err := leader.wait(); err != nil {
			sc.Errorf("the leader exited with %v", err)
		}
		tr.endUndisturbed()
		sc.expectTerm(term + 1)
		sc.expectNoEarlyElection()
		if voters := followers[0].status().Voters; voters != 2 {
			sc.Errorf("%d voters, want 2", voters)
		}
	})
}

// Its configuration still lists three nodes, but it waits for nobody when it stops or starts.
func TestScenarioLastOfThreeIsOnItsOwn(t *testing.T) {
	simulateCluster(t, 3, func(sc *scenario) {
		last, followers := sc.roles()
		tr := sc.startTraffic(last)
		for _, n := range followers {
			last.must("RL.CLUSTER", "REMOVE", n.ID)
			n.expectFailStop("removed")
		}
		tr.endUndisturbed()
		sc.expectWithin("the stop", last.terminate(), time.Second)
		last.launch()
		last.must("RL.TAKE", "k", trafficLimit)
	})
}

func TestScenarioSingleNodeAnswersItsFirstCall(t *testing.T) {
	simulate(t, 1, func(sc *scenario) {
		n := sc.nodes[0]
		for starts := int64(1); starts <= 3; starts++ {
			began := time.Now()
			n.launch()
			n.must("RL.TAKE", "k", trafficLimit)
			sc.expectWithin("the first answer", time.Since(began), 3*time.Second)
			if used := n.used("k"); used != starts {
				sc.Errorf("%d units are used after %d starts", used, starts)
			}
			n.kill()
		}
	})
}
