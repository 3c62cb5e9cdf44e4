package node

import (
	"time"

	"limitd/fsm"
)

// Node is a [Proposer] and a [Router], with defaults for the optional methods that they lack.
type Node struct {
	Proposer
	Router
	failoverRouter
	leaseKeeper
	announcer
	outageRouter
	plannedRouter
	remoteRouter
	flushingRouter
	broadcaster

	Continuer     continuer // nil: no round can stay open while an entry is in flight
	MayBeNonVoter bool      // false: NonVoter will never be true

	versions versioned
}

// Adapt finds the optional methods of p and r.
func Adapt(p Proposer, r Router) *Node {
	plain := plainRouter{r}
	n := &Node{
		Proposer:       p,
		Router:         r,
		failoverRouter: optional[failoverRouter](r, plain),
		leaseKeeper:    optional[leaseKeeper](r, plain),
		announcer:      optional[announcer](r, plain),
		outageRouter:   optional[outageRouter](r, plain),
		plannedRouter:  optional[plannedRouter](r, plain),
		remoteRouter:   optional[remoteRouter](r, plain),
		flushingRouter: optional[flushingRouter](r, plain),
		broadcaster:    optional[broadcaster](r, plain),
		versions:       optional[versioned](r, plain),
	}
	n.Continuer, _ = p.(continuer)
	_, n.MayBeNonVoter = r.(remoteRouter)
	return n
}

// optional returns r if it implements T, and otherwise fallback.
func optional[T any](r Router, fallback T) T {
	if implemented, ok := r.(T); ok {
		return implemented
	}
	return fallback
}

// EntryVersion is the cluster's feature level. It is 1 until the members' versions are known.
func (n *Node) EntryVersion() uint8 { return max(1, n.versions.EntryVersion()) }

// plainRouter has the defaults. They describe a voter whose leader never changes.
type plainRouter struct{ Router }

func (plainRouter) ConfirmLeader(time.Duration) bool   { return true }
func (plainRouter) KeepLease()                         {}
func (plainRouter) LeaderNews() <-chan struct{}        { return nil }
func (plainRouter) FailingOver() bool                  { return false }
func (plainRouter) Leaderless() time.Duration          { return 0 }
func (plainRouter) HandingOver() bool                  { return false }
func (plainRouter) LosingQuorum() bool                 { return false }
func (plainRouter) NonVoter() bool                     { return false }
func (plainRouter) CutOff() bool                       { return false }
func (plainRouter) Starting() bool                     { return false }
func (plainRouter) AwaitNonVoters()                    {}
func (plainRouter) OnLosingQuorum(func(time.Duration)) {}
func (plainRouter) EntryVersion() uint8                { return 1 }

func (plainRouter) Broadcast([]byte, time.Duration) map[string][]byte { return nil }

func (r plainRouter) ForwardExcept(_ string, payload []byte, timeout time.Duration) ([]byte, string, fsm.Outcome) {
	reply, o := r.Forward(payload, timeout)
	return reply, "", o
}
