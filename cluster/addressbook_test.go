package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/replica"
)

func TestClusterReturnsOnOtherAddresses(t *testing.T) {
	changesAnAddress(t)
	for how, places := range map[string][]int{ // 0 to 2 are the old addresses
		"all new": {3, 4, 5}, "rotated": {1, 2, 0}, "two exchanged": {1, 0, 2}, "shifted": {1, 2, 3},
	} {
		for _, autoJoin := range []bool{false, true} {
			runVirtual(t, fmt.Sprint(how, " ", autoJoin), func(t *testing.T) {
				c := startTestCluster(t, 3, func(cfg *Config) { cfg.AutoJoin = autoJoin })
				put(t, c.leader(), "before")
				c.stop()
				members := slices.Clone(c.nodes[0].cfg.Members)
				addrs := []string{members[0].Peer, members[1].Peer, members[2].Peer, freeAddr(), freeAddr(), freeAddr()}
				for i := range members {
					members[i].Peer = addrs[places[i]]
				}
				for _, tn := range c.nodes {
					tn.cfg.Members = members
					c.start(tn)
				}
				put(t, c.leader(), "after")
				for _, tn := range c.nodes {
					eventually(t, tn.cfg.ID+" has both writes and all new addresses", func() bool {
						newest, committed := tn.replica.NewestConfiguration()
						outdated := slices.ContainsFunc(newest.Servers, func(s raft.Server) bool {
							m, _ := env.FindMember(tn.cfg.Members, replica.NodeID(s))
							return m.Peer != string(s.Address)
						})
						return committed && !outdated && len(tn.replica.Moves()) == 0 && has(tn, "before") && has(tn, "after")
					})
				}
			})
		}
	}
}

// n1 takes the address of n3, which is away and then returns empty on a new one.
func TestMemberTakesTheAddressOfOneThatIsAway(t *testing.T) {
	changesAnAddress(t)
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3, func(cfg *Config) { cfg.AutoJoin = true })
		put(t, c.leader(), "before")
		c.stop()
		members, away := slices.Clone(c.nodes[0].cfg.Members), c.nodes[2]
		members[0].Peer, members[1].Peer, members[2].Peer = members[2].Peer, freeAddr(), freeAddr()
		lost := away.replica.RaftID
		for _, tn := range c.nodes[:2] {
			tn.cfg.Members = members
			c.start(tn)
		}
		registered := func(tn *testNode) bool {
			s, _ := replica.FindServer(c.nodes[1].replica.Configuration().Servers, tn.replica.RaftID)
			return string(s.Address) == tn.self().Peer && s.Suffrage == raft.Voter
		}
		eventually(t, "both have registered", func() bool { return registered(c.nodes[0]) && registered(c.nodes[1]) })
		away.cfg.Members, away.cfg.DataDir = members, t.TempDir()
		c.start(away)
		eventually(t, "the empty node replaces its member", func() bool { return away.replica.RaftID != lost && registered(away) && has(away, "before") })
	})
}

// A member was parked on its way to the address of one that is away, and is now found there.
func TestParkedMemberGetsTheAddressOfOneThatIsAway(t *testing.T) {
	changesAnAddress(t)
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		mover, away := c.others(l)[0], c.others(l)[1]
		taken := away.self().Peer
		parked := raft.ServerAddress(strings.Replace(taken, ":", ":0", 1))
		mover.Close()
		if err := l.replica.Raft().AddVoter(mover.replica.ServerID(), parked, 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		away.Close()
		mover.cfg.Members = slices.Clone(mover.cfg.Members)
		for i, m := range mover.cfg.Members {
			if m.ID == mover.cfg.ID {
				mover.cfg.Members[i].Peer = taken
			} else if m.ID == away.cfg.ID {
				mover.cfg.Members[i].Peer = freeAddr()
			}
		}
		c.start(mover)
		eventually(t, "it registers", func() bool {
			s, _ := replica.FindServer(l.replica.Configuration().Servers, mover.replica.RaftID)
			return string(s.Address) == taken
		})
	})
}

func TestRaftNeverReachesAnotherMemberThanItMeans(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		a, b := c.others(l)[0], c.others(l)[1]
		put(t, l, "k") // the pools have connections to both
		req := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
		send := func(to *testNode, at *testNode) error {
			return l.replica.Transport.AppendEntries(to.replica.ServerID(), raft.ServerAddress(at.self().Peer), req, &raft.AppendEntriesResponse{})
		}
		if err := send(a, a); err != nil {
			t.Fatal(err)
		}
		if send(b, a) == nil {
			t.Error("a request for one member was answered by another")
		}
	})
}

var raceDetector bool

// changesAnAddress skips a test under the race detector; `make test` runs it without. When a member's
// address changes, hashicorp/raft 1.8.0 rewrites the member while updateLastAppended reads its ID without
// the lock. The ID stays the same, but the report would fail every test that is running.
func changesAnAddress(t *testing.T) {
	t.Helper()
	if raceDetector {
		t.Skip("hashicorp/raft has a harmless race when an address changes")
	}
}
