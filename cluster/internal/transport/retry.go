package transport

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// promptRetries is how many failures in a row Raft may retry at once for a follower that was
// just in contact. They cover pooled connections that have been reset.
const promptRetries = 3

// retryState tracks a follower whose latest replication request has failed.
type retryState struct {
	failures atomic.Int64 // in a row

	// Rejections count too. A follower in a later term rejects heartbeats, and Raft learns of
	// that term only by replicating.
	replies atomic.Int64
}

// noteReply records a follower's reply to a heartbeat or an append.
func (t *Transport) noteReply(id raft.ServerID) {
	if s, ok := t.retries.Load(id); ok {
		s.(*retryState).replies.Add(1)
	}
}

// paceRetry delays the result of a replication request until a retry can succeed.
//
// Raft doubles its backoff after each failure, up to 10 s, and heartbeats do not reset it. So
// it is told of a failure only once the follower has replied again, or when the term or the
// follower's address has changed.
func (t *Transport) paceRetry(id raft.ServerID, target raft.ServerAddress, term uint64, result error) {
	if result == nil {
		t.retries.Delete(id)
		return
	}
	t.Lease.Failed(id, term)
	stored, _ := t.retries.LoadOrStore(id, &retryState{})
	s := stored.(*retryState)
	replies := s.replies.Load()
	if s.failures.Add(1) <= promptRetries && t.Lease.InContact(id, term) {
		return
	}
	poll := time.NewTicker(t.Heartbeat / 10)
	defer poll.Stop()
	for t.Replica.ReplicatesTo(id, target, term) {
		// A request of an earlier term may have deleted s, which then sees no replies.
		if current, _ := t.retries.Load(id); current != stored || s.replies.Load() != replies {
			return
		}
		select {
		case <-poll.C:
		case <-t.Life.Stopping():
			return
		case <-t.done:
			return
		}
	}
	t.retries.CompareAndDelete(id, stored)
}
