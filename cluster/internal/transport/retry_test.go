package transport

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
)

// recentContact is a leader that has always just heard from its follower.
type recentContact struct {
	Lease
	Replica
}

func (recentContact) Route(_ raft.ServerID, at raft.ServerAddress) raft.ServerAddress { return at }

func (recentContact) Failed(raft.ServerID, uint64) {}

func (recentContact) InContact(raft.ServerID, uint64) bool { return true }

func (recentContact) ReplicatesTo(raft.ServerID, raft.ServerAddress, uint64) bool { return true }

// Each failure that Raft sees doubles its backoff.
func TestRaftSeesFewFailuresOfADeadFollower(t *testing.T) {
	for name, send := range map[string]func(*Transport) error{
		"append": func(tr *Transport) error {
			return tr.AppendEntries("f", "", &raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 1}, &raft.AppendEntriesResponse{})
		},
		"snapshot": func(tr *Transport) error {
			return tr.InstallSnapshot("f", "", &raft.InstallSnapshotRequest{Term: 1}, &raft.InstallSnapshotResponse{}, nil)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			tr := &Transport{done: make(chan struct{}), Config: Config{
				Heartbeat: time.Second, Life: &env.Lifecycle{}, Lease: recentContact{}, Replica: recentContact{},
			}}
			defer close(tr.done)
			tr.Early.send = tr.appendEntries
			dead := func(raft.ServerID) error { return io.ErrClosedPipe }
			tr.Cut.Store(&dead)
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
