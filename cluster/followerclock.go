package cluster

import (
	"github.com/hashicorp/raft"

	"limitd/fsm"
)

// followerClock is cluster time as a follower knows it: it was at least at when this
// machine's boot clock read boot. It holds while the leader of term leads: the next one may
// have got the entry later, or never, and its clock be behind.
type followerClock struct {
	at, boot int64
	term     uint64
}

// followerClockLife is how long a clock is believed without another entry, ns. An idle leader
// makes one after tickEvery.
const followerClockLife = int64(4 * tickEvery)

// followerTime is a cluster time that is not ahead, as two clocks may drift apart by one in a
// thousand, and whether it is about the leader's. It is not before an entry of this leader
// arrived when it was made, or when that was long ago.
func (n *Node) followerTime(boot int64) (now int64, ok bool) {
	now = n.fsm.Time()
	c, r := n.followerClock.Load(), n.raft.Load()
	if c == nil || r == nil || c.term != r.CurrentTerm() {
		return now, false
	}
	elapsed := max(boot-c.boot, 0)
	return max(now, c.at+elapsed-elapsed/1000), elapsed < followerClockLife
}

// hearTime takes the time from a request that arrived at boot.
//
// An entry that this node only catches up on may be of any age. By a clock that it set, a
// limit that is long free again would be denied. So an entry counts if the leader said less
// than a heartbeat timeout ago that it was not committed yet: told is what it said.
func (n *Node) hearTime(req *raft.AppendEntriesRequest, told arrival, boot int64) {
	if boot-told.boot >= int64(n.cfg.Heartbeat) {
		return
	}
	for i := len(req.Entries) - 1; i >= 0 && req.Entries[i].Index > told.commit; i-- {
		e := req.Entries[i]
		if e.Type != raft.LogCommand || e.Term != req.Term {
			continue
		}
		if at, ok := fsm.EntryTime(e.Data); ok {
			n.followerClock.Store(&followerClock{at, boot, req.Term})
			return
		}
	}
}
