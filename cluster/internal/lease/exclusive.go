package lease

import (
	"time"

	"github.com/hashicorp/raft"
)

// An early election (failover/elections.go) can replace a leader whose read lease is still valid.
// That is acceptable for denials, which may be stale, but not for reads, which must reflect
// every answered call. Reads need the much shorter exclusive lease:
//
//   - A leader has it while a quorum has acknowledged requests that it sent less than
//     Exclusive ago.
//   - A new leader decides nothing until Exclusive after its election.
//
// One of that quorum voted in the election, and it acknowledged before it voted. So the
// lease ends before the successor decides, whatever caused the election and whoever has
// restarted. The duration is part of the peer protocol, and no setting changes these rules.
const (
	Exclusive     = 75 * time.Millisecond // an idle leader sends every 1 to 2 commitTimeout
	ExclusiveWait = Exclusive + Exclusive/100
)

// Confirm reports whether this node has had the exclusive lease at some moment of the call. It waits for
// acknowledgements if necessary.
func (rl *Lease) Confirm(wait time.Duration) bool {
	l, asked := rl.lead.Current(), rl.Clock.Boot()
	if l == nil {
		return false
	}
	lease := Exclusive
	if !rl.formats.ElectsEarly() {
		lease = 0 // the successor may run a release that does not wait
	}
	for boot := asked; rl.lead.Current() == l && rl.leaderInTouch(l, boot); boot = rl.Clock.Boot() {
		if rl.acks.fresh(l.Term, asked, int64(lease)) {
			return true
		}
		if boot-asked >= int64(wait) {
			break
		}
		time.Sleep(time.Millisecond)
	}
	return false
}

// Outwait returns when no earlier leader can have the exclusive lease. This node had won
// its election by boot time won. It returns false if the node stops first.
//
// A transfer is no exception. The order can arrive after its sender has given up, restarted
// or been elected again.
func (rl *Lease) Outwait(won int64) bool {
	if rl.replica.Voters() == 1 {
		return true
	}
	for {
		left := ExclusiveWait - time.Duration(rl.Clock.Boot()-won)
		if left <= 0 {
			return true
		}
		if !rl.Life.Sleep(min(left, ExclusiveWait)) {
			return false
		}
	}
}

// Outgoing returns req as it is to be sent. The commit index renews a follower's read lease,
// so a leader without a lease of its own withholds it. A follower of a deposed leader is
// thus never more than two heartbeat timeouts behind.
func (rl *Lease) Outgoing(req *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if req.LeaderCommitIndex == 0 || rl.acks.fresh(req.Term, rl.Clock.Boot(), int64(rl.Cfg.Heartbeat)) || !rl.formats.ElectsEarly() {
		return req
	}
	bare := *req
	bare.LeaderCommitIndex = 0
	return &bare
}
