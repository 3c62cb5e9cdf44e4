package cluster

import (
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/peer"
)

// notice is what a node tells others before a planned interruption (peer.KindNotice).
// Older releases refuse it, and are treated as if they had taken it.
type notice struct {
	RaftID   string `json:"raft_id"`
	Stops    bool   `json:"stops,omitempty"`     // this voter is about to stop
	HandOver bool   `json:"hand_over,omitempty"` // this leader is about to transfer leadership
}

// notices sends notices, and remembers for a while those that it has received.
type notices struct {
	cfg      *Config
	clock    Clock
	life     *lifecycle
	replica  *replica
	peers    *peerView
	lease    *readLease
	proposer *proposer

	handOverUntil atomic.Int64 // boot clock
	quorumUntil   atomic.Int64 // boot clock; until then the quorum may vanish at any moment

	flush atomic.Pointer[func(time.Duration)] // see Node.OnLosingQuorum

	mu              sync.Mutex
	stopping        map[raft.ServerID]int64 // boot clock, until when a voter counts as gone
	stoppingProcess map[raft.ServerID]int64 // at a non-voter: peerStatus.Started of a voter when it announced its stop
}

// send uses the connection of the polls, which is open and carries no forwarded calls.
func (nt *notices) send(addr string, n notice, timeout time.Duration) {
	n.RaftID = nt.replica.raftID
	b, _ := json.Marshal(n) // cannot fail
	nt.peers.port.CallAnyone(addr, peer.KindNotice, b, timeout)
}

// announceHandOver makes all members hold their calls for the next leader. It does not wait.
func (nt *notices) announceHandOver() {
	nt.expectHandOver()
	for _, s := range nt.replica.configuration().Servers {
		if s.ID != nt.replica.serverID() {
			nt.life.background.Go(func() { nt.send(nt.replica.addressOf(s), notice{HandOver: true}, nt.cfg.Heartbeat) })
		}
	}
}

func (nt *notices) expectHandOver() {
	nt.handOverUntil.Store(nt.clock.Boot() + 2*int64(nt.cfg.Election))
}

// announceStop implements [Node.AnnounceStop].
func (nt *notices) announceStop() {
	if !nt.replica.votes() {
		return
	}
	var told raft.ServerID
	for range 2 { // the leader may hand over meanwhile
		leader, addr := nt.peers.remoteLeader()
		if leader == "" || leader == told {
			return
		}
		nt.send(addr, notice{Stops: true}, nt.cfg.Heartbeat)
		told = leader
	}
}

// answer handles peer.KindNotice.
func (nt *notices) answer(payload []byte, timeout time.Duration, reply func([]byte)) {
	var n notice
	if json.Unmarshal(payload, &n) != nil || !nt.replica.configs.hasSeen(n.RaftID) || nt.replica.raft.Load() == nil {
		reply(nil)
		return
	}
	if n.HandOver {
		nt.expectHandOver()
	}
	if n.Stops && !nt.replica.votes() && !nt.replica.leads() {
		nt.life.background.Go(func() {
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
	nt.quorumUntil.Store(nt.clock.Boot() + 2*int64(nt.cfg.Heartbeat))
	nt.life.background.Go(func() {
		select {
		case nt.proposer.turn <- struct{}{}:
			nt.proposer.endTurn()
		case <-time.After(timeout):
		case <-nt.life.stopping:
		}
		reply([]byte{})
	})
}

// quorumOutlasts records that a voter stops, and reports whether a quorum of the others is answering.
func (nt *notices) quorumOutlasts(stops raft.ServerID) bool {
	nt.mu.Lock()
	defer nt.mu.Unlock()
	boot, term := nt.clock.Boot(), nt.replica.raft.Load().CurrentTerm()
	nt.stopping[stops] = boot + 2*int64(nt.cfg.Heartbeat)
	all, staying := voters(nt.replica.configuration().Servers), 0
	for _, s := range all {
		ack, ok := nt.lease.acks.peer(s.ID, term)
		if s.ID == nt.replica.serverID() || ok && ack.sent > boot-int64(exclusiveLease) && nt.stopping[s.ID] < boot {
			staying++
		}
	}
	return staying > len(all)/2
}

// within reports whether a boot time has not passed yet. Once it has, the clock is not read again.
func (nt *notices) within(until *atomic.Int64) bool {
	end := until.Load()
	if end != 0 && nt.clock.Boot() < end {
		return true
	}
	if end != 0 {
		until.CompareAndSwap(end, 0)
	}
	return false
}
