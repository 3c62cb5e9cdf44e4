package membership

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// A node that is removed before it has heard of its own membership never sees a
// configuration with itself in it.
func TestNodeThatIsRemovedOnItsWayInIsTold(t *testing.T) {
	t.Parallel()
	says := func(index uint64, servers ...string) []peerview.Answer {
		s := memberOf(id2, index, servers...)
		return []peerview.Answer{{Status: &s}}
	}
	arriving := func(t *testing.T) *Manager {
		n := newJoiner(t)
		n.replica.Configs.NoteCommitted(n.replica.ServerID(), 1, []raft.Server{{ID: id2}, {ID: id3}}) // the oldest of the log
		return n
	}
	t.Run("another node had told it that it was a member", func(t *testing.T) {
		n := arriving(t)
		n.JudgeMembership(says(9, id2, id3, n.replica.RaftID))
		n.JudgeMembership(says(8, id2, id3)) // of one that lags behind
		n.replica.Configs.NoteCommitted(n.replica.ServerID(), 5, []raft.Server{{ID: id2}})
		if n.judgeOwnConfiguration(); n.removed.reason() != nil {
			t.Fatalf("by what is older: %v", n.removed.reason())
		}
		n.JudgeMembership(says(10, id2, id3))
		wantRemoved(t, n, "configuration 10")
	})
	t.Run("nobody had", func(t *testing.T) {
		n := arriving(t)
		answers := says(9, id2, id3)
		hears := func(longer time.Duration) error {
			n.Awake.Advance(longer)
			n.JudgeMembership(answers)
			return n.removed.reason()
		}
		if err := errors.Join(hears(0), hears(2*RemovedAfter)); err != nil {
			t.Fatalf("by one that is not in touch with a leader: %v", err)
		}
		answers[0].Status.Current = true
		if err := errors.Join(hears(0), hears(RemovedAfter/2)); err != nil {
			t.Fatalf("too soon: %v", err)
		}
		n.JudgeMembership(nil) // one that is restarted again and again does not always answer
		hears(RemovedAfter / 2)
		wantRemoved(t, n, id2+" is up to date and has not listed it")
	})
	t.Run("nobody had, and all that it has seen are gone", func(t *testing.T) {
		n := arriving(t)
		n.replica.Logged = peer.Identity{Cluster: [16]byte{15: 0x0c}, Generation: 1}
		answers := []peerview.Answer{{Status: &peerview.Status{RaftID: old2, Servers: []peerview.Server{{RaftID: old2}}, ConfigIndex: 9, ConfigCommitted: true, Current: true}}}
		n.JudgeMembership(answers)
		n.Awake.Advance(2 * RemovedAfter)
		if n.JudgeMembership(answers); n.removed.reason() != nil {
			t.Fatalf("by one of no cluster: %v", n.removed.reason())
		}
		answers[0].Status.SetLineage(n.replica.Logged)
		n.JudgeMembership(answers)
		n.Awake.Advance(RemovedAfter)
		n.JudgeMembership(answers)
		wantRemoved(t, n, old2+" is up to date and has not listed it")
	})
}

func TestWhatTheOthersSayOfANode(t *testing.T) {
	const self = id1
	of := peer.Identity{Cluster: [16]byte{15: 0x0c}, Generation: 1}
	n := newTestManager(t)
	n.replica.Logged = of
	n.replica.Configs.NoteStored(self, 5, []raft.Server{{ID: self}, {ID: id2}})
	says := func(index uint64, committed bool, servers ...string) peerview.Answer {
		s := memberOf(id2, index, servers...)
		s.SetLineage(of)
		s.ConfigCommitted = committed
		return peerview.Answer{Status: &s}
	}
	from := func(a peerview.Answer, raftID string, of peer.Identity) peerview.Answer {
		a.Status.RaftID = raftID
		a.Status.SetLineage(of)
		return a
	}
	strange := peerview.Answer{Err: &peer.Refusal{Code: peer.RefusedMismatch, RaftID: id2, Text: "it is strange"}}
	for _, c := range []struct {
		name    string
		answers []peerview.Answer
		removed bool
		other   string
		known   bool
		doubt   bool
	}{
		{name: "it is a member", answers: []peerview.Answer{says(9, true, self, id2)}, known: true},
		{name: "a newer configuration without it", answers: []peerview.Answer{says(9, true, id2)}, removed: true},
		{name: "its place is taken", answers: []peerview.Answer{says(9, true, old1, id2)}, removed: true, other: old1},
		{name: "one of many knows", answers: []peerview.Answer{says(5, true, self, id2), strange, says(9, true, id2)}, removed: true, known: true, doubt: true},
		{name: "one that it has never seen", answers: []peerview.Answer{from(says(9, true, id3), id3, of)}, doubt: true},
		{name: "one that it has never seen, and that lists it", answers: []peerview.Answer{from(says(9, true, self, id3), id3, of)}, known: true},
		{name: "a member at the address of another one", answers: []peerview.Answer{{Member: three[2], Status: says(9, true, id2).Status}}, removed: true},
		{name: "it is not committed", answers: []peerview.Answer{says(9, false, id2)}, known: true},
		{name: "older than the one with it", answers: []peerview.Answer{says(4, true, id2)}, known: true},
		{name: "of the same index, that another leader made", answers: []peerview.Answer{says(5, true, id2)}, known: true},
		{name: "another cluster", answers: []peerview.Answer{from(says(9, true, id2), id2, peer.Identity{Cluster: [16]byte{15: 0x0d}, Generation: of.Generation})}, doubt: true},
		{name: "another generation", answers: []peerview.Answer{from(says(9, true, id2), id2, peer.Identity{Cluster: of.Cluster, Generation: of.Generation + 1})}, doubt: true},
		{name: "nobody answers", answers: []peerview.Answer{{Err: errors.New("connection refused")}}},
		{name: "it is refused", answers: []peerview.Answer{strange}, doubt: true},
		{name: "a new disk answers for another node", answers: []peerview.Answer{{Err: &peer.Refusal{Code: peer.RefusedMismatch, RaftID: id3, Local: true}}}},
		{name: "another node answers", answers: []peerview.Answer{{Err: &peer.Refusal{Code: peer.RefusedReceiver, RaftID: id3}}}},
		{name: "another cluster refuses it", answers: []peerview.Answer{{Err: &peer.Refusal{Code: peer.RefusedCluster, RaftID: id2}}}},
	} {
		h := hearOfSelf(self, 5, n.believed, c.answers)
		if (h.removed != "") != c.removed || h.other != c.other || h.known != c.known || (h.doubt != "") != c.doubt || h.unlisted != "" {
			t.Errorf("%s: %+v", c.name, h)
		}
	}
}

// Its first configurations may be older than its membership: those of the log's
// first entries, or of a snapshot that was taken before.
func TestANodeOnItsWayInIsNotTakenForRemoved(t *testing.T) {
	n := newJoiner(t)
	other := raft.Server{ID: "n9-00000009", Address: "127.0.0.1:1"}
	self := raft.Server{ID: n.replica.ServerID(), Address: "127.0.0.1:2", Suffrage: raft.Nonvoter}
	for _, index := range []uint64{1, 110} {
		n.replica.Configs.NoteCommitted(n.replica.ServerID(), index, []raft.Server{other})
		if n.judgeOwnConfiguration(); n.IsRemoved() || n.listedAt() != 0 {
			t.Fatalf("configuration %d: %v, listed at %d", index, n.removed.reason(), n.listedAt())
		}
	}
	n.replica.Configs.Load(n.replica.ServerID(), replica.Configuration{Index: 110, Servers: []raft.Server{other}}, replica.Configuration{}) // started again meanwhile
	if n.judgeOwnConfiguration(); n.IsRemoved() || n.listedAt() != 0 {
		t.Fatalf("after a restart: %v, listed at %d", n.removed.reason(), n.listedAt())
	}
	n.replica.Configs.NoteStored(n.replica.ServerID(), 115, []raft.Server{other, self})
	if n.judgeOwnConfiguration(); n.IsRemoved() || n.listedAt() != 115 {
		t.Fatalf("as a member: %v, listed at %d", n.removed.reason(), n.listedAt())
	}
	n.replica.Configs.NoteCommitted(n.replica.ServerID(), 120, []raft.Server{other})
	if n.judgeOwnConfiguration(); !errors.Is(n.removed.reason(), ErrRemoved) {
		t.Errorf("removed, and it says %v", n.removed.reason())
	}
}
