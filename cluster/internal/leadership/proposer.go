package leadership

import (
	"errors"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/formats"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/replica"
	"limitd/fsm"
)

// Proposer commits one entry at a time, starting with the first entry of each leadership.
type Proposer struct {
	*env.Env
	replica *replica.Replica
	lead    *replica.LeaderState
	formats *formats.Negotiator
	time    *clustertime.Keeper
	lease   *lease.Lease

	turn      chan struct{} // the proposal lock: holds one token while an entry is decided and in flight
	turnTerm  uint64        // the Raft term in which the lock was taken
	committed atomic.Int64  // when an entry that this node proposed was last applied, by the boot clock
	waiting   atomic.Bool   // write waits for the lock, which asynchronous rounds would otherwise keep
}

// NewProposer returns a proposer, which decides nothing until WatchLeadership runs.
func NewProposer(e *env.Env, rp *replica.Replica, lead *replica.LeaderState, fv *formats.Negotiator, rl *lease.Lease, keeper *clustertime.Keeper) *Proposer {
	return &Proposer{Env: e, replica: rp, lead: lead, formats: fv, lease: rl, time: keeper, turn: make(chan struct{}, 1)}
}

// LastCommit returns the boot time at which an entry of this node was last applied.
func (pr *Proposer) LastCommit() int64 { return pr.committed.Load() }

// ErrNotLeading says that this node cannot decide now.
var ErrNotLeading = errors.New("this node is not the leader")

// Begin takes the proposal lock, and returns the header of the next entry. After an error, the lock is not held.
func (pr *Proposer) Begin() (fsm.Turn, error) {
	if !pr.lead.Leading() {
		return fsm.Turn{}, ErrNotLeading
	}
	select {
	case pr.turn <- struct{}{}:
	case <-pr.Life.Stopping():
		return fsm.Turn{}, env.ErrClosed
	case <-pr.Life.Halted():
		return fsm.Turn{}, ErrNotLeading
	}
	l := pr.lead.Active()
	if l == nil {
		pr.Release()
		return fsm.Turn{}, ErrNotLeading
	}
	pr.turnTerm = l.Term
	return pr.turnOf(l), nil
}

// turnOf returns the header of the next entry under leadership l. No entry may be in flight.
func (pr *Proposer) turnOf(l *replica.Leadership) fsm.Turn {
	pr.formats.AdoptLevel()
	s := pr.replica.FSM.State()
	return fsm.Turn{Base: s.Last, Term: l.Term, At: l.Clock.Stamp(s.T), Version: pr.formats.EntryVersion()}
}

// Commit proposes an entry, waits for its outcome, and releases the proposal lock.
func (pr *Proposer) Commit(entry []byte) (uint64, fsm.Outcome) {
	defer pr.Release()
	return pr.propose(pr.turnTerm, entry)
}

// CommitAndContinue is like Commit, but keeps the lock. next is zero unless a further entry may follow.
func (pr *Proposer) CommitAndContinue(entry []byte) (index uint64, o fsm.Outcome, next fsm.Turn) {
	index, o = pr.propose(pr.turnTerm, entry)
	if l := pr.lead.Current(); o == fsm.Applied && l != nil && l.Term == pr.turnTerm {
		next = pr.turnOf(l)
	}
	return index, o, next
}

// Write commits an effect of the cluster's own. Calls must not overlap.
func (pr *Proposer) Write(effect fsm.Effect) fsm.Outcome {
	pr.waiting.Store(true)
	turn, err := pr.Begin()
	pr.waiting.Store(false)
	if err != nil {
		return fsm.Refused
	}
	_, o := pr.Commit(fsm.AppendEntry(nil, turn, []fsm.Effect{effect}))
	return o
}

// Release releases the proposal lock.
func (pr *Proposer) Release() { <-pr.turn }

// propose hands the entry to Raft and waits for its outcome. The caller holds the proposal lock
// throughout, because the next entry cannot be decided until it is known whether this one has
// changed the state.
func (pr *Proposer) propose(term uint64, entry []byte) (uint64, fsm.Outcome) {
	r := pr.replica.Raft()
	if r.CurrentTerm() != term {
		return 0, fsm.Refused // decided under another leadership
	}
	f := r.Apply(entry, pr.Cfg.Heartbeat)
	pr.Life.ReleaseAtStop(f) // or else Error could wait for ever after a shutdown
	err := f.Error()
	if err != nil {
		return 0, OutcomeOf(err)
	}
	res, ok := f.Response().(fsm.Result)
	if !ok || res.Err != nil {
		return 0, fsm.Unknown
	}
	if res.Outcome == fsm.Applied {
		pr.committed.Store(pr.Clock.Boot())
	}
	return f.Index(), res.Outcome
}

// OutcomeOf returns the outcome of an entry for which Raft's Apply has failed. Only these three
// errors guarantee that the entry is not in the log.
func OutcomeOf(err error) fsm.Outcome {
	for _, certain := range []error{raft.ErrNotLeader, raft.ErrEnqueueTimeout, raft.ErrLeadershipTransferInProgress} {
		if errors.Is(err, certain) {
			return fsm.Refused
		}
	}
	return fsm.Unknown
}

// Tick proposes an empty entry if nothing was committed for a while, or since a follower came
// back, which learns the time from it. A new feature level is announced the same way.
func (pr *Proposer) Tick() {
	l := pr.lead.Active()
	if l == nil {
		return
	}
	last := max(pr.committed.Load(), l.Since)
	if !pr.formats.AdoptLevel() && pr.Clock.Boot()-last < int64(clustertime.TickEvery) && pr.lease.LastReturn() < last {
		return
	}
	turn, err := pr.Begin()
	if err != nil {
		return
	}
	pr.Commit(fsm.AppendEntry(nil, turn, nil))
}
