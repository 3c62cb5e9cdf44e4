package cluster

import (
	"errors"
	"log/slog"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/fsm"
)

// proposer commits one entry at a time, starting with the first entry of each leadership.
type proposer struct {
	cfg     *Config
	clock   Clock
	log     *slog.Logger
	life    *lifecycle
	replica *replica
	lead    *leaderState
	formats *formatVersions
	time    *clustertime.Keeper
	lease   *readLease

	turn      chan struct{} // the proposal lock: holds one token while an entry is decided and in flight
	turnTerm  uint64        // the Raft term in which the lock was taken
	committed atomic.Int64  // when an entry that this node proposed was last applied, by the boot clock
	waiting   atomic.Bool   // write waits for the lock, which asynchronous rounds would otherwise keep
}

// errNotLeading says that this node cannot decide now.
var errNotLeading = errors.New("this node is not the leader")

// begin implements [Node.Begin].
func (pr *proposer) begin() (fsm.Turn, error) {
	if !pr.lead.leading() {
		return fsm.Turn{}, errNotLeading
	}
	select {
	case pr.turn <- struct{}{}:
	case <-pr.life.stopping:
		return fsm.Turn{}, errClosed
	case <-pr.life.halted:
		return fsm.Turn{}, errNotLeading
	}
	l := pr.lead.reign()
	if l == nil {
		pr.endTurn()
		return fsm.Turn{}, errNotLeading
	}
	pr.turnTerm = l.term
	return pr.turnOf(l), nil
}

// turnOf returns the header of the next entry under leadership l. No entry may be in flight.
func (pr *proposer) turnOf(l *leadership) fsm.Turn {
	pr.formats.adoptLevel()
	s := pr.replica.fsm.State()
	return fsm.Turn{Base: s.Last, Term: l.term, At: l.clock.Stamp(s.T), Version: pr.formats.entryVersion()}
}

// commit implements [Node.Commit].
func (pr *proposer) commit(entry []byte) (uint64, fsm.Outcome) {
	defer pr.endTurn()
	return pr.propose(pr.turnTerm, entry)
}

// commitAndContinue implements [Node.CommitAndContinue].
func (pr *proposer) commitAndContinue(entry []byte) (index uint64, o fsm.Outcome, next fsm.Turn) {
	index, o = pr.propose(pr.turnTerm, entry)
	if l := pr.lead.current.Load(); o == fsm.Applied && l != nil && l.term == pr.turnTerm {
		next = pr.turnOf(l)
	}
	return index, o, next
}

// write commits an effect of the cluster's own. Calls must not overlap.
func (pr *proposer) write(effect fsm.Effect) fsm.Outcome {
	pr.waiting.Store(true)
	turn, err := pr.begin()
	pr.waiting.Store(false)
	if err != nil {
		return fsm.Refused
	}
	_, o := pr.commit(fsm.AppendEntry(nil, turn, []fsm.Effect{effect}))
	return o
}

func (pr *proposer) endTurn() { <-pr.turn }

// propose hands the entry to Raft and waits for its outcome. The caller holds the proposal lock
// throughout, because the next entry cannot be decided until it is known whether this one has
// changed the state.
func (pr *proposer) propose(term uint64, entry []byte) (uint64, fsm.Outcome) {
	r := pr.replica.raft.Load()
	if r.CurrentTerm() != term {
		return 0, fsm.Refused // decided under another leadership
	}
	f := r.Apply(entry, pr.cfg.Heartbeat)
	pr.life.releaseAtStop(f) // or else Error could wait for ever after a shutdown
	err := f.Error()
	if err != nil {
		return 0, outcomeOf(err)
	}
	res, ok := f.Response().(fsm.Result)
	if !ok || res.Err != nil {
		return 0, fsm.Unknown
	}
	if res.Outcome == fsm.Applied {
		pr.committed.Store(pr.clock.Boot())
	}
	return f.Index(), res.Outcome
}

// outcomeOf returns the outcome of an entry for which Raft's Apply has failed. Only these three
// errors guarantee that the entry is not in the log.
func outcomeOf(err error) fsm.Outcome {
	for _, certain := range []error{raft.ErrNotLeader, raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress} {
		if errors.Is(err, certain) {
			return fsm.Refused
		}
	}
	return fsm.Unknown
}

const (
	// tickEvery is how often an idle leader proposes an empty entry. That refreshes the clock samples
	// that the next leader will start from, tells followers the time, and tests the disk.
	tickEvery = clustertime.TickEvery
	// writesDead is how many such intervals a leader may go without a commit.
	writesDead = 6
)

// tick proposes an empty entry if nothing was committed for a while, or since a follower came
// back, which learns the time from it. A new feature level is announced the same way.
func (pr *proposer) tick() {
	l := pr.lead.reign()
	if l == nil {
		return
	}
	last := max(pr.committed.Load(), l.since)
	if !pr.formats.adoptLevel() && pr.clock.Boot()-last < int64(tickEvery) && pr.lease.returned.Load() < last {
		return
	}
	turn, err := pr.begin()
	if err != nil {
		return
	}
	pr.commit(fsm.AppendEntry(nil, turn, nil))
}
