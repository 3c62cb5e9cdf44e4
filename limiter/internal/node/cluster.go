// Package node describes what the limiter needs of the node that it runs on.
//
// Only [Proposer] and [Router] are required, which is enough for a node without Raft. They are a
// released API and cannot gain methods, so the other interfaces are optional, and [Adapt] supplies
// their defaults. Those are unsafe where the leader can change. A type that stands for a Raft node
// must therefore be checked against [Cluster] at compile time.
package node

import (
	"time"

	"limitd/fsm"
)

// Cluster is everything that the limiter uses of a Raft node.
type Cluster interface {
	Proposer
	Router
	continuer
	failoverRouter
	outageRouter
	plannedRouter
	remoteRouter
	flushingRouter
	broadcaster
	versioned
}

// Proposer replicates one log entry at a time.
type Proposer interface {
	// Begin waits until no entry is in flight, takes the proposal lock, and returns the header of
	// the next entry. An error says that this node cannot decide now.
	Begin() (fsm.Turn, error)
	// Commit proposes the entry, waits until it is applied here or has failed, and releases the lock.
	Commit(entry []byte) (index uint64, o fsm.Outcome)
	// Abort releases the lock without proposing anything.
	Abort()
}

// Router says which node leads, and carries calls to it.
type Router interface {
	// Leading reports whether this node is the leader and may decide.
	Leading() bool
	// Touch returns a lower bound of cluster time, in ns, and whether this node has a read lease.
	// With one, it may answer denials from its applied state. Reads also need the leader's exclusive lease.
	Touch() (now int64, ok bool)
	// AwaitLeader waits until a leader is known, here or elsewhere.
	AwaitLeader(d time.Duration) bool
	// Forward sends payload to the leader's Limiter.Serve. The outcome is Applied if reply is the
	// answer, Refused if certainly no leader took the payload, and otherwise Unknown. The caller may
	// reuse payload afterwards.
	Forward(payload []byte, timeout time.Duration) (reply []byte, o fsm.Outcome)
}

// continuer is implemented by a [Proposer] that lets a round stay open while an entry is in flight.
type continuer interface {
	// CommitAndContinue is Commit that keeps the proposal lock. next is the header of the next entry.
	// It is zero unless the entry was applied and this node still leads.
	CommitAndContinue(entry []byte) (index uint64, o fsm.Outcome, next fsm.Turn)
}

// failoverRouter is implemented by a [Router] whose leader can be replaced while Touch
// still succeeds.
type failoverRouter interface {
	// ConfirmLeader reports whether no other leader had decided anything when it was
	// called. It waits at most d to find out.
	ConfirmLeader(d time.Duration) bool
	// ForwardExcept is Forward that names the leader, and refuses if that is except.
	ForwardExcept(except string, payload []byte, timeout time.Duration) (reply []byte, leader string, o fsm.Outcome)
	// FailingOver reports whether a new leader is expected at any moment.
	FailingOver() bool
}

// leaseKeeper is implemented by a [Router] whose exclusive lease lapses while no call needs it.
// It is not part of Cluster, because a released interface cannot gain a method.
type leaseKeeper interface {
	// KeepLease prevents that for the rest of this leader's term.
	KeepLease()
}

// announcer is implemented by a [Router] whose leader can change. Like leaseKeeper, it is not part of Cluster.
type announcer interface {
	// LeaderNews returns a channel that is closed when the leader may have changed, or this node has stopped deciding.
	LeaderNews() <-chan struct{}
}

// outageRouter is implemented by a [Router] that can be without a leader for long.
type outageRouter interface {
	// Leaderless returns for how long this node has had no leader that could decide its calls, or 0.
	Leaderless() time.Duration
}

// plannedRouter is implemented by a [Router] that knows of planned interruptions.
type plannedRouter interface {
	// HandingOver reports whether leadership is being transferred.
	HandingOver() bool
	// LosingQuorum reports whether a voter that the quorum needs is about to stop.
	LosingQuorum() bool
}

// remoteRouter is implemented by a [Router] that may be a non-voter.
type remoteRouter interface {
	// NonVoter reports whether this node is a member without a vote.
	NonVoter() bool
	// CutOff reports whether this node is a non-voter that has lost its leader and its read lease.
	CutOff() bool
	// Starting reports whether this node is a non-voter that has just started and not yet caught up.
	Starting() bool
}

// flushingRouter is implemented by a [Router] whose voters wait for the non-voters before they stop.
type flushingRouter interface {
	// AwaitNonVoters waits briefly, on a voter, until the non-voters can do without it.
	AwaitNonVoters()
	// OnLosingQuorum sets what a non-voter does while a voter that the quorum needs waits for it.
	OnLosingQuorum(flush func(timeout time.Duration))
}

// broadcaster is implemented by a [Router] that can reach all members.
type broadcaster interface {
	// Broadcast sends payload to the handler of each other member. It returns the replies by
	// node ID, with nil for a member that gave none.
	Broadcast(payload []byte, timeout time.Duration) map[string][]byte
}

// versioned is implemented by a [Router] that knows the newest entry version that all
// members read. Without it, a node forwards only what every release understands.
type versioned interface{ EntryVersion() uint8 }
