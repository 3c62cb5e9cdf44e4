package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestRequestsToANonVoterAreExtended(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		leader := c.leader()
		far := c.newcomer("n2", func(cfg *Config) { cfg.NonVoter, cfg.Distance = true, 20*time.Millisecond })
		c.start(far)
		eventually(t, "readiness", func() bool { return far.Status().Ready })
		for i := range 10 * maxAppend {
			put(t, leader, fmt.Sprint(i))
		}
		eventually(t, "the non-voter to follow", func() bool { return has(far, "0") && has(far, fmt.Sprint(10*maxAppend-1)) })

		r := leader.replica.Raft()
		first := r.LastIndex() - 5*maxAppend
		length := func(to *testNode, term uint64) int {
			req := &raft.AppendEntriesRequest{Term: term, Entries: []*raft.Log{{Index: first}}}
			leader.extendRequest(to.replica.ServerID(), req)
			for i, l := range req.Entries {
				if l.Index != first+uint64(i) {
					t.Fatalf("entry %d has the index %d", i, l.Index)
				}
			}
			return len(req.Entries)
		}
		nonVoter, voter, deposed := length(far, r.CurrentTerm()), length(leader, r.CurrentTerm()), length(far, r.CurrentTerm()-1)
		if nonVoter <= 5*maxAppend || voter != 1 || deposed != 1 {
			t.Errorf("%d entries for a non-voter, %d for a voter and %d in a past term", nonVoter, voter, deposed)
		}
	})
}

func TestALongRequestIsWrittenInBatches(t *testing.T) {
	s := openTestLog(t, t.TempDir())
	defer s.Close()
	var sizes []int
	s.BeforeAppend = func(logs []*raft.Log) { sizes = append(sizes, len(logs)) }
	mustStore(t, s, entries(1, 2*maxAppend+1))
	last, _ := s.LastIndex()
	if !slices.Equal(sizes, []int{maxAppend, maxAppend, 1}) || last != 2*maxAppend+1 {
		t.Errorf("batches of %v, up to entry %d", sizes, last)
	}
}
