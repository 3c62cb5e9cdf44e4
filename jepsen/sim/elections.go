package sim

import (
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"limitd/cluster"
	"limitd/fsm"
)

// An exclusive lease lasts for milliseconds, so ordinary runs hardly ever read at its edge. These runs
// read on every leader throughout each failover, and check the invariant of package lease:
//
//   - No read is confirmed that began after a later leader had decided something.
//   - No read has an earlier time than one that was confirmed before it began. Expiry depends on nothing else.

const (
	readEvery = 500 * time.Microsecond
	maxDrift  = 0.0049 // so that two clocks differ by just under the 1% that the lease allows
)

// What such runs must have seen.
const (
	countRivalReads  = "reads at a leader beside its elected successor"
	countQuickThirds = "third leaders within one lease"
	countVoteChanges = "votes given or taken"
	countQuickStarts = "restarts during a false alarm"
)

type elections struct {
	*world
	decided highWater // the latest term of an applied entry
	readAt  highWater // the latest time of a confirmed read
}

type highWater struct{ atomic.Int64 }

func (h *highWater) raise(to int64) {
	for old := h.Load(); old < to && !h.CompareAndSwap(old, to); {
		old = h.Load()
	}
}

func runElections(cfg Config) Result {
	w := emptyWorld(cfg.Seed, cfg.Dir)
	if err := os.MkdirAll(w.dir, 0o700); err != nil {
		return Result{Violations: []string{err.Error()}}
	}
	defer os.RemoveAll(w.dir)
	const timeout = 200 * time.Millisecond // short, so that a node may soon start another election
	w.settings = cluster.Config{
		Insecure: true, Heartbeat: timeout, Election: timeout, Lease: timeout, SilenceTimeout: timeout / 2, MinFreeDisk: 1, Version: "sim",
	}
	w.build(3 + 2*int(cfg.Seed%2))
	e := &elections{world: w}
	w.onApplied = func(term uint64) { e.decided.raise(int64(term)) }
	begun := time.Now()
	for _, m := range w.machines {
		m.clock.drift = maxDrift * float64(2*m.rng.IntN(2)-1)
		m.start()
	}
	time.Sleep(3 * time.Second) // until the feature level allows early elections
	for end := time.Now().Add(cfg.Length); time.Now().Before(end) && !w.failed(); {
		e.episode(w.nemesis)
	}
	virtual := time.Since(begun)
	w.over.Store(true)
	w.close()
	w.running.Wait()
	time.Sleep(2 * time.Minute) // whoever waits now, waits for ever
	return Result{Violations: w.violations, Counts: w.counts, Ends: w.ends, Diary: w.diary.String(), Virtual: virtual}
}

// episode takes a healthy cluster through one or two failovers.
func (e *elections) episode(rng *rand.Rand) {
	if !await(patience, func() bool { return e.leader() != nil }) {
		e.fail("no leader")
		return
	}
	old := e.leader()
	other := e.machines[(old.index+1+rng.IntN(len(e.machines)-1))%len(e.machines)]
	stop := e.startLoad(rng)
	e.handicap(rng, old, other)
	time.Sleep(between(rng, 60*time.Millisecond, 120*time.Millisecond))
	if rng.IntN(4) == 0 {
		e.changeVote(old, e.anyMachine(rng))
		time.Sleep(between(rng, 0, 5*time.Millisecond))
	}
	switch rng.IntN(8) {
	case 0:
		e.kill(false, old)
	case 1, 2:
		e.transfer(old, other.nodeID())
	default:
		e.falseAlarm(rng, old, other)
	}
	time.Sleep(200 * time.Millisecond)
	stop()
	e.net.change(func() {
		for _, l := range e.net.paths {
			l.rejects = false
		}
	})
	e.heal()
	time.Sleep(700 * time.Millisecond)
}

// handicap disturbs the time before a failover, so that the grants and clock samples of the nodes differ.
func (e *elections) handicap(rng *rand.Rand, leader, follower *machine) {
	switch rng.IntN(6) {
	case 0:
		e.anyMachine(rng).slowDisk(between(rng, time.Millisecond, 15*time.Millisecond))
	case 1, 2:
		e.firewall(leader, follower)
	case 3: // replies are late
		e.slow(between(rng, 10*time.Millisecond, 40*time.Millisecond), 0, func(_, to *machine) bool { return to == leader })
	case 4: // the last entry arrives late, and the network is then fast again
		undo := e.slow(between(rng, 10*time.Millisecond, 40*time.Millisecond), 0, func(from, _ *machine) bool { return from == leader })
		e.write(leader)
		time.Sleep(50 * time.Millisecond)
		undo()
	}
}

// falseAlarm makes a running leader seem dead. Sometimes a follower forgets its grants in a restart, or the
// successor is replaced too while it waits.
func (e *elections) falseAlarm(rng *rand.Rand, old, other *machine) {
	e.log("fault: false alarm at %s", old.nodeID())
	began := time.Now()
	rest := slices.Clone(e.machines)
	if len(rest) > 3 && rng.IntN(3) == 0 { // a minority stays with the leader
		rest = slices.DeleteFunc(rest, func(m *machine) bool { return m == other })
		e.firewall(other, slices.DeleteFunc(slices.Clone(rest), func(m *machine) bool { return m == old })...)
	}
	e.firewall(old, rest...)
	switch rng.IntN(3) {
	case 0:
		if second := e.awaitElected(old); second != nil {
			time.Sleep(between(rng, 3*time.Millisecond, 10*time.Millisecond))
			e.firewall(second, e.machines...)
			if e.awaitElected(old, second) != nil && time.Since(began) < 75*time.Millisecond {
				e.count(countQuickThirds, 1)
			}
		}
	case 1:
		time.Sleep(between(rng, 0, 6*time.Millisecond))
		if m := e.anyMachine(rng); m != old && m != other {
			e.kill(false, m)()
			e.count(countQuickStarts, 1)
		}
	}
}

// firewall resets and rejects the connections between a machine and others.
func (e *elections) firewall(m *machine, others ...*machine) {
	crosses := func(from, to *machine) bool {
		return from == m && slices.Contains(others, to) || to == m && slices.Contains(others, from)
	}
	e.net.change(func() { e.paths(crosses, func(p path) { e.net.paths[p].rejects = true }) })
	e.paths(crosses, e.net.reset)
}

// changeVote has a leader promote a non-voter, or else demote m.
func (e *elections) changeVote(leader, m *machine) {
	change := cluster.Change{Op: cluster.ChangeDemote, ID: m.nodeID()}
	for _, o := range e.machines {
		if o.status().Role == "nonvoter" {
			change = cluster.Change{Op: cluster.ChangePromote, ID: o.nodeID()}
		}
	}
	p := leader.up()
	e.running.Go(func() {
		if p.node.Change(change) == nil {
			e.count(countVoteChanges, 1)
		}
	})
}

// elected returns a machine that Raft takes for the leader, other than those given, or nil.
func (e *elections) elected(except ...*machine) *machine {
	for _, m := range e.machines {
		if !slices.Contains(except, m) && m.status().Role == "leader" {
			return m
		}
	}
	return nil
}

func (e *elections) awaitElected(except ...*machine) *machine {
	await(100*time.Millisecond, func() bool { return e.elected(except...) != nil })
	return e.elected(except...)
}

func await(limit time.Duration, done func() bool) bool {
	for end := time.Now().Add(limit); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// startLoad reads on each machine. Sometimes it writes too, which allows shorter grants.
func (e *elections) startLoad(rng *rand.Rand) (stop func()) {
	var stopped atomic.Bool
	repeat := func(every time.Duration, do func()) {
		e.running.Go(func() {
			for time.Sleep(every); !stopped.Load(); time.Sleep(every) {
				do()
			}
		})
	}
	writes := rng.IntN(3) == 0
	for _, m := range e.machines {
		repeat(readEvery, func() { e.read(m) })
		if writes {
			repeat(5*time.Millisecond, func() { e.write(m) })
		}
	}
	return func() { stopped.Store(true) }
}

func (e *elections) write(m *machine) {
	if p := m.up(); p != nil && p.leads() {
		if turn, err := p.node.Begin(); err == nil {
			p.node.Commit(fsm.AppendEntry(nil, turn, nil))
			e.count("entries", 1)
		}
	}
}

// read asks a node what the limiter would before it answers a read.
func (e *elections) read(m *machine) {
	p := m.up()
	if p == nil || !p.leads() {
		return
	}
	decided, earlier, term := e.decided.Load(), e.readAt.Load(), int64(p.node.Status().Term)
	now, _ := p.node.Touch()
	if !p.node.ConfirmLeader(10*time.Millisecond) || p.dead.Load() {
		return
	}
	if term < decided {
		e.fail("stale read: %s answers in term %d, after term %d has decided", p.name, term, decided)
	} else if now < earlier {
		e.fail("time goes back: %s reads %v before an earlier read", p.name, time.Duration(earlier-now))
	}
	e.readAt.raise(now)
	e.count("answered", 1)
	succeeds := func(o *machine) bool {
		s := o.status()
		return s.Role == "leader" && int64(s.Term) > term
	}
	if e.chance(20) == 0 && slices.ContainsFunc(e.machines, succeeds) { // a sample, because statuses are slow
		e.count(countRivalReads, 1)
	}
}
