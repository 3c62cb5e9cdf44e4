package cluster

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// recentContact is a leader that has always just heard from its follower.
type recentContact struct {
	transportLease
	transportReplica
}

func (recentContact) failed(raft.ServerID, uint64)                                {}
func (recentContact) inContact(raft.ServerID, uint64) bool                        { return true }
func (recentContact) replicatesTo(raft.ServerID, raft.ServerAddress, uint64) bool { return true }

// Each failure that Raft sees doubles its backoff.
func TestRaftSeesFewFailuresOfADeadFollower(t *testing.T) {
	for name, send := range map[string]func(*transport) error{
		"append": func(tr *transport) error {
			return tr.AppendEntries("f", "", &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1}, &raft.AppendEntriesResponse{})
		},
		"snapshot": func(tr *transport) error {
			return tr.InstallSnapshot("f", "", &raft.InstallSnapshotRequest{Term: 1}, &raft.InstallSnapshotResponse{}, nil)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			tr := &transport{done: make(chan struct{}), transportConfig: transportConfig{
				heartbeat: time.Second, life: &lifecycle{}, lease: recentContact{}, replica: recentContact{},
			}}
			defer close(tr.done)
			tr.early.send = tr.appendEntries
			dead := func(raft.ServerID) error { return errCut }
			tr.cut.Store(&dead)
			var failures atomic.Int64
			go func() {
				for range 20 {
					if send(tr) != nil {
						failures.Add(1)
					}
				}
			}()
			for replies := range int64(3) {
				time.Sleep(time.Minute)
				if got, want := failures.Load(), promptRetries+replies; got != want {
					t.Errorf("%s: %d failures after %d replies, want %d", name, got, replies, want)
				}
				tr.noteReply("f")
			}
		})
	}
}
