package clustertime

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

const (
	// TickEvery is how often an idle leader must propose an empty entry, to refresh the samples.
	TickEvery = 5 * time.Second
	// followerLife is how long a follower relies on one sample.
	followerLife = 4 * TickEvery
)

// Follower is a follower's estimate of its leader's clock. It is safe for concurrent use.
type Follower struct {
	heartbeat time.Duration
	newest    atomic.Pointer[sample]
}

// NewFollower takes Raft's heartbeat timeout.
func NewFollower(heartbeat time.Duration) *Follower { return &Follower{heartbeat: heartbeat} }

// Commit is a commit index that the leader has sent.
type Commit struct {
	Index     uint64
	SentAfter int64 // the earliest time at which it can have been sent, on this node's boot clock
}

// Observe takes a sample from a request that arrived at boot, if it has a recent entry.
//
// A follower that is catching up receives entries of any age. An entry counts as recent if the
// leader had not committed it a moment ago. That is, it must follow a commit index that was sent
// within the last heartbeat timeout.
func (f *Follower) Observe(req *raft.AppendEntriesRequest, commit Commit, boot int64) {
	if boot-commit.SentAfter >= int64(f.heartbeat) {
		return
	}
	for i := len(req.Entries) - 1; i >= 0 && req.Entries[i].Index > commit.Index; i-- {
		e := req.Entries[i]
		if e.Type != raft.LogCommand || e.Term != req.Term {
			continue
		}
		if at, ok := fsm.EntryTime(e.Data); ok {
			f.newest.Store(&sample{at, boot, req.Term})
			return
		}
	}
}

// Now returns a lower bound of the leader's time. It allows for this node's boot clock to run 0.1%
// faster than the leader's.
//
// ok reports whether the bound is close enough to deny calls. That needs a sample of the current
// term, because an earlier leader's clock may be ahead of the present one's. The sample must also be
// younger than followerLife.
func (f *Follower) Now(boot, applied int64, term uint64) (now int64, ok bool) {
	s := f.newest.Load()
	if s == nil || s.term != term {
		return applied, false
	}
	elapsed := max(boot-s.boot, 0)
	return max(applied, s.at+elapsed-elapsed/1000), elapsed < int64(followerLife)
}
