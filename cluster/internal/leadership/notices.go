package leadership

import (
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// notice is what a node tells others before a planned interruption (peer.KindNotice).
// Older releases refuse it, and are treated as if they had taken it.
type notice struct {
	RaftID   string `json:"raft_id"`
	Stops    bool   `json:"stops,omitempty"`     // this voter is about to stop
	HandOver bool   `json:"hand_over,omitempty"` // this leader is about to transfer leadership
}

// Notices sends notices, and remembers for a while those that it has received.
type Notices struct {
	*env.Env
	replica  *replica.Replica
	peers    *peerview.View
	lease    *lease.Lease
	proposer *Proposer

	handOverUntil atomic.Int64 // boot clock
	quorumUntil   atomic.Int64 // boot clock; until then the quorum may vanish at any moment

	flush atomic.Pointer[func(time.Duration)] // see Node.OnLosingQuorum

	mu              sync.Mutex
	stopping        map[raft.ServerID]int64 // boot clock, until when a voter counts as gone
	stoppingProcess map[raft.ServerID]int64 // at a non-voter: Status.Started of a voter when it announced its stop
}

// NewNotices returns the notices of the proposer's node.
func NewNotices(pr *Proposer, peers *peerview.View) *Notices {
	return &Notices{Env: pr.Env, replica: pr.replica, lease: pr.lease, proposer: pr, peers: peers, stopping: map[raft.ServerID]int64{}}
}

// HandingOver reports whether a leader has announced a transfer within the last two election timeouts.
func (nt *Notices) HandingOver() bool { return nt.within(&nt.handOverUntil) }

// LosingQuorum reports whether a voter that the quorum needs is stopping, or the voters are about to change.
func (nt *Notices) LosingQuorum() bool {
	return nt.within(&nt.quorumUntil) || nt.proposer.waiting.Load()
}

// send uses the connection of the polls, which is open and carries no forwarded calls.
func (nt *Notices) send(addr string, n notice, timeout time.Duration) {
	n.RaftID = nt.replica.RaftID
	b, _ := json.Marshal(n) // cannot fail
	nt.peers.Port.CallAnyone(addr, peer.KindNotice, b, timeout)
}

// announceHandOver makes all members hold their calls for the next leader. It does not wait.
func (nt *Notices) announceHandOver() {
	nt.expectHandOver()
	for _, s := range nt.replica.Configuration().Servers {
		if s.ID != nt.replica.ServerID() {
			nt.Life.Go(func() { nt.send(nt.replica.AddressOf(s), notice{HandOver: true}, nt.Cfg.Heartbeat) })
		}
	}
}

func (nt *Notices) expectHandOver() {
	nt.handOverUntil.Store(nt.Clock.Boot() + 2*int64(nt.Cfg.Election))
}

// AnnounceStop tells the leader that this voter is about to close, and waits until it is no longer needed.
func (nt *Notices) AnnounceStop() {
	if !nt.replica.Votes() {
		return
	}
	var told raft.ServerID
	for range 2 { // the leader may hand over meanwhile
		leader, addr := nt.peers.RemoteLeader()
		if leader == "" || leader == told {
			return
		}
		nt.send(addr, notice{Stops: true}, nt.Cfg.Heartbeat)
		told = leader
	}
}

// Answer handles peer.KindNotice.
func (nt *Notices) Answer(payload []byte, timeout time.Duration, reply func([]byte)) {
	var n notice
	if json.Unmarshal(payload, &n) != nil || !nt.replica.Configs.HasSeen(n.RaftID) || nt.replica.Raft() == nil {
		reply(nil)
		return
	}
	if n.HandOver {
		nt.expectHandOver()
	}
	if n.Stops && !nt.replica.Votes() && !nt.replica.Leads() {
		nt.Life.Go(func() {
			nt.releaseVoter(raft.ServerID(n.RaftID), timeout)
			reply([]byte{})
		})
		return
	}
	if !n.Stops || nt.quorumOutlasts(raft.ServerID(n.RaftID)) {
		reply([]byte{})
		return
	}
	// From here on no call is answered early, and the turn is given up once the earlier ones are committed.
	nt.quorumUntil.Store(nt.Clock.Boot() + 2*int64(nt.Cfg.Heartbeat))
	nt.Life.Go(func() {
		select {
		case nt.proposer.turn <- struct{}{}:
			nt.proposer.Release()
		case <-time.After(timeout):
		case <-nt.Life.Stopping():
		}
		reply([]byte{})
	})
}

// quorumOutlasts records that a voter stops, and reports whether a quorum of the others is answering.
func (nt *Notices) quorumOutlasts(stops raft.ServerID) bool {
	nt.mu.Lock()
	defer nt.mu.Unlock()
	boot, term := nt.Clock.Boot(), nt.replica.Raft().CurrentTerm()
	nt.stopping[stops] = boot + 2*int64(nt.Cfg.Heartbeat)
	all, staying := replica.Voters(nt.replica.Configuration().Servers), 0
	for _, s := range all {
		ack, ok := nt.lease.LastAck(s.ID, term)
		if s.ID == nt.replica.ServerID() || ok && ack.Sent > boot-int64(lease.Exclusive) && nt.stopping[s.ID] < boot {
			staying++
		}
	}
	return staying > len(all)/2
}

// within reports whether a boot time has not passed yet. Once it has, the clock is not read again.
func (nt *Notices) within(until *atomic.Int64) bool {
	end := until.Load()
	if end != 0 && nt.Clock.Boot() < end {
		return true
	}
	if end != 0 {
		until.CompareAndSwap(end, 0)
	}
	return false
}
