package clustercmd

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/cli/cmdutil"
)

// fakeCluster answers RL.CLUSTER for three nodes.
type fakeCluster struct {
	nodes  []cmdutil.Object
	status map[string]cmdutil.Object // by address
}

func (f *fakeCluster) ask(_ context.Context, addr, what string) ([]cmdutil.Object, error) {
	if what == "NODES" {
		return f.nodes, nil
	}
	if s, ok := f.status[addr]; ok {
		return []cmdutil.Object{s}, nil
	}
	return nil, errors.New(addr + ": connection refused")
}

func member(id, role, resp string) cmdutil.Object {
	return cmdutil.Object{{Name: "id", Value: id}, {Name: "role", Value: role}, {Name: "resp", Value: resp}}
}

func standing(ready, applied int64) cmdutil.Object {
	return cmdutil.Object{{Name: "ready", Value: ready}, {Name: "applied_index", Value: applied}}
}

func level() *fakeCluster {
	return &fakeCluster{
		nodes: []cmdutil.Object{member("n1", "leader", "a1"), member("n2", "voter", "a2"), member("n3", "nonvoter", "a3"), member("n4", "none", "a4")},
		status: map[string]cmdutil.Object{
			"a1": standing(1, 5000), "a2": standing(1, 4990), "a3": standing(1, 4000),
		},
	}
}

func TestWaitSaysWhatIsMissing(t *testing.T) {
	for _, c := range []struct {
		name  string
		ids   []string
		spoil func(*fakeCluster)
		want  string // empty: nothing is missing
	}{
		{"all is well", nil, func(*fakeCluster) {}, ""},
		{"those named have a vote", []string{"n1", "n2"}, func(*fakeCluster) {}, ""},
		{"a non-voter has none", []string{"n3"}, func(*fakeCluster) {}, "n3 is not a voter yet"},
		{"a listed node is no member", []string{"n4"}, func(*fakeCluster) {}, "n4 is not a member"},
		{"an unknown node is no member", []string{"n9"}, func(*fakeCluster) {}, "n9 is not a member"},
		{"a member is down", nil, func(f *fakeCluster) { delete(f.status, "a2") }, "n2: a2: connection refused"},
		{"a member is not ready", nil, func(f *fakeCluster) { f.status["a3"] = standing(0, 5000) }, "n3: it is not ready"},
		{"a member is behind", nil, func(f *fakeCluster) { f.status["a3"] = standing(1, 3999) }, "n3 is 1001 entries behind"},
		{"a member hears another history", nil, func(f *fakeCluster) {
			f.status["a1"] = append(standing(1, 5000), cmdutil.Pair{Name: "conflicts", Value: "n9-b@"})
		}, "n1: it hears nodes with another history (n9-b): run `limitd cluster nodes`"},
		{"a recovered node is ready in a member's place", nil, func(f *fakeCluster) {
			f.status["a2"] = append(standing(1, 5000), cmdutil.Pair{Name: "id", Value: "n2"}, cmdutil.Pair{Name: "raft_id", Value: "n2-b"})
		}, "n2: a node with another data directory answers in its place"},
		{"a replacement is not a member yet", nil, func(f *fakeCluster) {
			f.status["a1"] = append(standing(1, 5000), cmdutil.Pair{Name: "applicants", Value: "n2 n4"})
		}, "n4 is still joining"},
		{"a replacement has no vote yet", nil, func(f *fakeCluster) {
			f.status["a3"] = append(standing(1, 5000), cmdutil.Pair{Name: "wants_vote", Value: int64(1)})
		}, "n3: it is waiting for its vote"},
		{"nobody leads", nil, func(f *fakeCluster) { f.nodes[0] = member("n1", "voter", "a1") }, "no leader is known"},
		{"an address is unknown", nil, func(f *fakeCluster) { f.nodes[1] = member("n2", "voter", "") }, "n2: its client address is not known yet"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := level()
			c.spoil(f)
			got := strings.Join(clusterMisses(context.Background(), f.ask, c.ids), "; ")
			if got != c.want {
				t.Errorf("missing: %q, want %q", got, c.want)
			}
		})
	}
}

func TestWaitGivesUpWithTheReason(t *testing.T) {
	f := level()
	delete(f.status, "a2")
	err := waitForCluster(context.Background(), f.ask, nil, time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "n2: a2: connection refused") {
		t.Errorf("%v", err)
	}
	if err := waitForCluster(context.Background(), level().ask, nil, time.Minute); err != nil {
		t.Errorf("%v", err)
	}
}

func TestWaitBlamesOnlyTheDeadMachine(t *testing.T) {
	f := level()
	f.nodes[0], f.nodes[1] = f.nodes[1], f.nodes[0] // it is listed before the leader
	ask := func(ctx context.Context, addr, what string) ([]cmdutil.Object, error) {
		takes := 10 * time.Millisecond
		if addr == "a2" || addr == "a4" { // n4 is dead too, but no member
			takes = 5 * time.Second
		}
		select {
		case <-ctx.Done():
		case <-time.After(takes):
			if addr != "a2" {
				return f.ask(ctx, addr, what)
			}
		}
		return nil, errors.New("timed out")
	}
	// The deadline falls into the first poll, and into each part of the second.
	for _, ms := range []time.Duration{1000, 5100, 5215, 5225, 6000} {
		synctest.Test(t, func(t *testing.T) {
			err := waitForCluster(t.Context(), ask, nil, ms*time.Millisecond)
			if want := "timed out after " + (ms * time.Millisecond).String() + ": n2: timed out"; err == nil || err.Error() != want {
				t.Errorf("got %v, want %s", err, want)
			}
		})
	}
}

func TestWaitEndsAtARedis(t *testing.T) {
	asked := 0
	err := waitForCluster(t.Context(), func(context.Context, string, string) ([]cmdutil.Object, error) {
		asked++
		return nil, errors.New("127.0.0.1:6380: ERR unknown command 'RL.CLUSTER'")
	}, nil, time.Minute)
	if asked != 1 || err == nil || !strings.Contains(err.Error(), "not limitd") {
		t.Errorf("after %d questions: %v", asked, err)
	}
}
