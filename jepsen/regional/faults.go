package regional

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

type fault struct {
	name string
	do   func(w *Workload, node string, rng *rand.Rand) error // node is a non-voter; heal undoes it
}

var faults = slices.Concat(remoteFaults, leaderFaults)

var remoteFaults = []fault{
	{"far", func(w *Workload, node string, rng *rand.Rand) error {
		return w.hold(5, w.Cluster.Delay(both(node), w.Heartbeat/time.Duration(2+rng.IntN(3))))
	}},
	{"cut", func(w *Workload, node string, _ *rand.Rand) error { return w.cutOff(node, 0) }},
	{"cut-idle", func(w *Workload, node string, _ *rand.Rand) error { // so that no old report stops the node
		w.hushed.Store(true)
		time.Sleep(2 * w.Heartbeat)
		return w.cutOff(node, 2)
	}},
	{"mute", func(w *Workload, node string, _ *rand.Rand) error { return w.hold(3, w.Cluster.Cut(from(node))) }},
	{"deaf", func(w *Workload, node string, _ *rand.Rand) error {
		return errors.Join(w.hold(2, w.Cluster.Cut(to(node))), w.sever(node))
	}},
	{"kill", func(w *Workload, node string, _ *rand.Rand) error {
		return errors.Join(w.strand(node), w.Cluster.Kill(node))
	}},
	{"stop", func(w *Workload, node string, _ *rand.Rand) error {
		err, stopped := w.strand(node), make(chan error)
		go func() { stopped <- w.Cluster.Stop(node) }()
		return errors.Join(w.hold(1, err), w.Cluster.Cut(nil), <-stopped)
	}},
}

var leaderFaults = []fault{
	{"kill-leader", func(w *Workload, _ string, _ *rand.Rand) error { return w.hold(2, w.Cluster.Kill(w.Cluster.Leader())) }},
	{"stop-leader", func(w *Workload, _ string, _ *rand.Rand) error { return w.Cluster.Stop(w.Cluster.Leader()) }},
	{"transfer", func(w *Workload, _ string, _ *rand.Rand) error {
		w.Cluster.Transfer()
		return nil
	}},
	{"strand-leader", func(w *Workload, _ string, _ *rand.Rand) error { return w.hold(5, w.Cluster.Cut(w.quorumLinks())) }},
	{"slow-quorum", func(w *Workload, _ string, _ *rand.Rand) error { // reports grow old while leases hold
		return w.hold(8, w.Cluster.Delay(w.quorumLinks(), w.Heartbeat/3))
	}},
}

// quorumLinks are those between the leader and the other voters.
func (w *Workload) quorumLinks() []Link {
	return slices.DeleteFunc(both(w.Cluster.Leader()), func(l Link) bool { return slices.Contains(NonVoters, l.From) || slices.Contains(NonVoters, l.To) })
}

func find(names string) (found []fault, err error) {
	if names == "all" {
		return faults, nil
	}
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
		if i < 0 {
			return nil, fmt.Errorf("there is no regional fault %q; see jepsen/README.md", name)
		}
		found = append(found, faults[i])
	}
	return found, nil
}

// ValidFaults checks a comma-separated list of faults, or "all".
func ValidFaults(names string) error {
	_, err := find(names)
	return err
}

// Harass injects each of the faults once, and then random ones until d has passed. Half of these
// begin with a kill or transfer of the leader.
func (w *Workload) Harass(names string, d time.Duration) error {
	chosen, err := find(names)
	rng := rand.New(rand.NewPCG(w.Seed, 0))
	for i, end := 0, time.Now().Add(d); err == nil && (i < len(chosen) || time.Now().Before(end)); i++ {
		time.Sleep(time.Second + time.Duration(rng.Int64N(int64(w.Heartbeat))))
		period := []fault{chosen[i%len(chosen)]}
		if i >= len(chosen) {
			period = []fault{pick(rng, leaderFaults[0], leaderFaults[2]), pick(rng, chosen...)}[rng.IntN(2):]
		}
		w.calm.Store(len(period) == 1)
		for _, f := range period {
			over := w.Note(f.name)
			err = errors.Join(err, f.do(w, pick(rng, NonVoters...), rng))
			over()
		}
		w.calm.Store(false)
		err = errors.Join(err, w.heal())
	}
	return err
}

// hold lets a fault last for some heartbeats.
func (w *Workload) hold(heartbeats time.Duration, err error) error {
	time.Sleep(heartbeats * w.Heartbeat)
	return err
}

// cutOff isolates a node. Hushed clients resume after some heartbeats.
func (w *Workload) cutOff(node string, hushed time.Duration) error {
	err := w.Cluster.Cut(both(node))
	o := Op{Kind: kindCut, Node: node, Sent: w.Now()}
	time.Sleep(hushed * w.Heartbeat)
	w.hushed.Store(false)
	time.Sleep(leaderLost*w.Heartbeat + 1500*time.Millisecond - hushed*w.Heartbeat)
	o.Done = w.Now()
	w.record(o)
	return err
}

// strand leaves a node with reports that it has to send again.
func (w *Workload) strand(node string) error {
	err, c := w.Cluster.Cut(from(node)), w.client(node)
	defer c.close()
	c.send(Op{Kind: kindCheck, Policy: "log", User: "stranded", Cost: 1}, "RL.CHECK", "log", "u=stranded")
	return errors.Join(w.hold(1, err), w.sever(node))
}

func (w *Workload) sever(node string) (err error) {
	for _, voter := range Voters {
		err = errors.Join(err, w.Cluster.Sever(node, voter))
	}
	return err
}

func from(node string) (links []Link) {
	for _, other := range slices.Concat(Voters, NonVoters) {
		if other != node {
			links = append(links, Link{node, other})
		}
	}
	return links
}

func to(node string) (links []Link) {
	for _, l := range from(node) {
		links = append(links, Link{l.To, l.From})
	}
	return links
}

func both(node string) []Link { return append(from(node), to(node)...) }
