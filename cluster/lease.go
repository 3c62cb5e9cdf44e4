package cluster

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/clustertime"
)

// readLease decides from Raft's traffic whether the local state is recent enough to
// answer a denial.
type readLease struct {
	cfg     *Config
	clock   Clock
	awake   *clock.Awake
	replica *replica
	peers   *peerView
	lead    *leaderState
	formats *formatVersions
	time    *clustertime.Follower

	acks      acks
	arrivals  arrivals
	votesFrom int64        // boot clock; no vote is granted earlier
	returned  atomic.Int64 // boot clock when a follower that was out of reach had last caught up
}

// touch implements [Node.Touch].
func (rl *readLease) touch() (now int64, ok bool) {
	boot := rl.clock.Boot()
	if l := rl.lead.current.Load(); l != nil {
		now := l.clock.Now(boot, rl.replica.fsm.Time())
		return now, rl.leaderInTouch(l, boot)
	}
	r := rl.replica.raft.Load()
	if r == nil {
		return rl.replica.fsm.Time(), false
	}
	now, ok = rl.time.Now(boot, rl.replica.fsm.Time(), r.CurrentTerm())
	return now, ok && rl.followerInTouch(boot)
}

// inTouch is Touch for who does not need the time: a follower that was just started may not
// know it for some seconds.
func (rl *readLease) inTouch() bool {
	boot := rl.clock.Boot()
	if l := rl.lead.current.Load(); l != nil {
		return rl.leaderInTouch(l, boot)
	}
	return rl.followerInTouch(boot)
}

func (rl *readLease) leaderInTouch(l *leadership, boot int64) bool {
	return rl.replica.fsm.Halted() == nil && !rl.lead.transferring.Load() && !rl.replica.stuck(boot) && rl.acks.fresh(l.term, boot, int64(rl.cfg.Heartbeat))
}

// lag bounds how old this node's applied state is. It is negative if that is unknown.
func (rl *readLease) lag() time.Duration {
	if rl.lead.leading() {
		return 0
	}
	l := rl.arrivals.log.Load()
	if l == nil || l.newest(rl.replica.hasApplied) == never {
		return -time.Millisecond
	}
	return time.Duration(max(0, rl.clock.Boot()-l.newest(rl.replica.hasApplied)))
}

func (rl *readLease) followerInTouch(boot int64) bool {
	if rl.replica.fsm.Halted() != nil {
		return false
	}
	l := rl.arrivals.log.Load()
	if l == nil {
		return false
	}
	limit := boot - int64(rl.cfg.Heartbeat)
	for _, w := range l.wait[:l.n] {
		if w.boot <= limit {
			break
		}
		if rl.replica.hasApplied(w.commit) {
			return true
		}
	}
	return l.proven > limit
}

// heard notes a leader's request. One of an older term is no leader's any more,
// and a new leader's first ones do not tell all that was committed before it. When
// this process has just gone on after a pause, nobody knows how long a request has
// lain in the kernel: for a heartbeat timeout none proves anything of the state. The time
// of an entry may count before: only if its connection tells that it is new.
func (rl *readLease) heard(req *raft.AppendEntriesRequest) {
	r := rl.replica.raft.Load()
	if r == nil || req.Term < r.CurrentTerm() {
		return
	}
	boot := rl.clock.Boot()
	rl.arrivals.heard.Store(boot)
	word := arrival{rl.peers.port.SentAfter(string(req.RPCHeader.ID), boot), req.LeaderCommitIndex}
	if len(req.Entries) > 0 && req.LeaderCommitIndex > 0 {
		earlier := rl.arrivals.before(word, boot-int64(rl.cfg.Heartbeat))
		rl.time.Observe(req, clustertime.Commit{Index: earlier.commit, SentAfter: earlier.boot}, boot)
	}
	if !rl.awake.Paused(boot, int64(rl.cfg.Heartbeat)) && rl.replica.logs.Term.Covers(req.Term, req.LeaderCommitIndex) &&
		!rl.peers.port.FirstRequest(string(req.RPCHeader.ID)) {
		rl.arrivals.push(word, rl.replica.hasApplied)
	}
}

// inContact says that a follower has just answered.
func (rl *readLease) inContact(id raft.ServerID, term uint64) bool {
	ack, ok := rl.acks.peer(id, term)
	return ok && rl.clock.Boot()-ack.heard < int64(rl.cfg.Heartbeat/2)
}

// sending is called before each AppendEntries request leaves.
func (rl *readLease) sending(term uint64) { rl.acks.begin(term, rl.replica.configuration()) }

// acknowledged records that a follower accepted req, which left at boot time sent.
func (rl *readLease) acknowledged(id raft.ServerID, req *raft.AppendEntriesRequest, sent int64) {
	ack := peerAck{sent: sent, heard: rl.clock.Boot(), match: req.PrevLogEntry + uint64(len(req.Entries))}
	rl.acks.note(id, req.Term, ack, rl.replica.configuration())
	if ack.match >= req.LeaderCommitIndex && replicates(req) && rl.acks.regain(id, req.Term) {
		rl.returned.Store(ack.heard)
	}
}

// failed records that replication to a follower failed.
func (rl *readLease) failed(id raft.ServerID, term uint64) { rl.acks.lose(id, term) }

// holdVotes is called once the stores are open. The previous process may have just
// acknowledged a leader, whose read lease (lease_leader.go) assumes that this node elects
// no other for a heartbeat timeout. Raft forgets that leader at a restart.
func (rl *readLease) holdVotes() {
	rl.votesFrom = never
	if rl.replica.logs.CurrentTerm() > 0 {
		rl.votesFrom = rl.clock.Boot() + int64(rl.cfg.Heartbeat)
	}
}

// heldVote returns the refusal for a vote request that arrives too soon after a
// restart, or nil. Transfers and early elections are exempt, because their winner waits
// for the exclusive lease to end.
func (rl *readLease) heldVote(request any) any {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	switch req := request.(type) {
	case *raft.RequestVoteRequest:
		if !req.LeadershipTransfer && rl.clock.Boot() < rl.votesFrom {
			return &raft.RequestVoteResponse{RPCHeader: header, Term: rl.replica.logs.CurrentTerm()}
		}
	case *raft.RequestPreVoteRequest:
		if rl.clock.Boot() < rl.votesFrom {
			return &raft.RequestPreVoteResponse{RPCHeader: header, Term: rl.replica.logs.CurrentTerm()}
		}
	}
	return nil
}
