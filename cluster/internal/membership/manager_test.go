package membership

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
	"limitd/fsm"
	"limitd/internal/testutil/testenv"
	"limitd/snapshot"
)

// newTestManager returns the manager of the node id1, which has no data and has not started.
func newTestManager(t *testing.T) *Manager {
	e := env.New(new(env.WithDefaults(env.Config{ID: "n1", Members: three, DataDir: t.TempDir()})), nil)
	snapshots, err := snapshot.OpenStore(e.Cfg.DataDir, snapshot.Options{})
	testenv.Must(t, err)
	t.Cleanup(func() { snapshots.Close() })
	rp := &replica.Replica{Env: e, RaftID: id1, FSM: fsm.New(snapshots)}
	rp.SetSnapshots(snapshots)
	lead := replica.NewLeaderState(e, rp)
	ms := &Manager{Env: e, replica: rp, lead: lead, peers: peerview.New(e, rp, lead, nil, nil), lease: &lease.Lease{}}
	ms.node.Leaderless = func() time.Duration { return 0 }
	testenv.Must(t, ms.Open())
	var reported error
	e.Cfg.Removed = func(err error) { reported = err }
	t.Cleanup(func() {
		if reported != ms.removed.reason() {
			t.Errorf("Config.Removed got %v, want %v", reported, ms.removed.reason())
		}
	})
	return ms
}

// newJoiner is newTestManager for a node that joins as a voter.
func newJoiner(t *testing.T) *Manager {
	ms := newTestManager(t)
	testenv.Must(t, ms.joining.set(joinsAsVoter))
	return ms
}

func wantRemoved(t *testing.T, ms *Manager, reason string) {
	t.Helper()
	if err := ms.removed.reason(); !errors.Is(err, ErrRemoved) || !strings.Contains(err.Error(), reason) {
		t.Errorf("got %v, want a removal with %q", err, reason)
	}
}

// It is killed, or its disk fails, between its vote and the file's end. Else each time
// that it is demoted it would be promoted again.
func TestNodeThatHasItsVoteForgetsThatItWantedOne(t *testing.T) {
	for _, how := range []string{"committed", "in the snapshot at the start"} {
		t.Run(how, func(t *testing.T) {
			n := newJoiner(t)
			if !n.WantsVote() {
				t.Fatal("it does not want its vote")
			}
			voter := []raft.Server{{ID: n.replica.ServerID(), Address: "127.0.0.1:2", Suffrage: raft.Voter}}
			log := []raft.Server{{ID: n.replica.ServerID(), Address: "127.0.0.1:2", Suffrage: raft.Nonvoter}}
			if how == "committed" {
				n.replica.Configs.NoteCommitted(n.replica.ServerID(), 5, voter)
			} else {
				n.replica.Configs.Load(n.replica.ServerID(), replica.Configuration{Index: 5, Servers: voter}, replica.Configuration{Index: 6, Servers: log})
			}
			if n.WantsVote() {
				t.Error("it still wants a vote")
			}
			n.judgeOwnConfiguration()
			if n.Joins() {
				t.Errorf("its file still says %q", n.joining.wants())
			}
		})
	}
}

// The status is made on the goroutine that reads the connection.
// The test runs in real time: a wait for the mutex would stop virtual time, and hang it.
func TestStatusDoesNotWaitForTheFileOfTheJoiner(t *testing.T) {
	n := newTestManager(t)
	n.joining.mu.Lock() // as while the disk hangs
	defer n.joining.mu.Unlock()
	done := make(chan struct{})
	go func() { n.Describe(&peerview.Status{Empty: true}); close(done) }()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Error("the status waits")
	}
}

func TestInvitationWithADamagedClusterID(t *testing.T) {
	t.Parallel()
	ms := newTestManager(t)
	for _, id := range []string{"x", "00", strings.Repeat("0", 34)} {
		if err := ms.accept(invitation{ClusterID: id}); err == nil || !strings.Contains(err.Error(), "invalid cluster ID") {
			t.Errorf("%q: %v", id, err)
		}
	}
}
