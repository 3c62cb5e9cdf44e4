package membership

import (
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/internal/base/peertls"
)

func TestRecoveryReportsALeaderBeforeARecentStart(t *testing.T) {
	var started, following peerview.Status
	started.RaftID, following.RaftID = "n1-00000001", "n2-00000002"
	started.ClusterID, following.ClusterID = "c", "c"
	started.Stranded = new(time.Second)
	following.Current = true
	if _, err := planRecovery([]*peerview.Status{&started, &following}, nil); err == nil || !strings.Contains(err.Error(), "n2 has a leader") {
		t.Fatalf("got %v, want the node that has a leader", err)
	}
}

func TestRecoveryPlans(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(a, b *peerview.Status)
		want   string
	}{
		"equal logs":         {func(_, _ *peerview.Status) {}, "survivor a"},
		"a longer log":       {func(_, b *peerview.Status) { b.LastIndex++ }, "survivor b"},
		"a later term":       {func(a, b *peerview.Status) { a.LastIndex++; b.LastTerm++ }, "survivor b"},
		"a regional node":    {func(a, _ *peerview.Status) { a.NonVoter = true }, "survivor b"},
		"an older release":   {func(_, b *peerview.Status) { b.Stranded = nil }, "only while it is stopped"},
		"a stopping node":    {func(a, _ *peerview.Status) { a.Stopping = true }, "a is stopping"},
		"a second recovery":  {func(_, b *peerview.Status) { b.Generation++ }, "different histories"},
		"a running majority": {func(a, _ *peerview.Status) { a.Servers = a.Servers[:3] }, "no recovery is needed"},
		"a full disk":        {func(a, _ *peerview.Status) { a.DiskLow = true }, "no disk space"},
		"no data":            {func(a, b *peerview.Status) { a.Empty, b.Empty = true, true }, "restore a backup"},
	} {
		a := peerview.Status{RaftID: "a-00000001", ClusterID: "c", Stranded: new(time.Minute)}
		for _, id := range "abcde" {
			a.Servers = append(a.Servers, peerview.Server{RaftID: string(id) + "-00000001", Voter: true})
		}
		b := a
		b.RaftID = "b-00000001"
		tc.change(&a, &b)
		plan, err := planRecovery([]*peerview.Status{&b, &a}, nil)
		got := "survivor " + plan.Survivor
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// The nodes that the survivor cannot reach may have given their votes to a spare, or to a node that it has never heard of.
func TestRecoveryNeedsEverySilentNodeNamed(t *testing.T) {
	survivor := &peerview.Status{RaftID: "a-00000001", ClusterID: "c", Stranded: new(time.Minute)}
	for _, id := range []string{"a", "b", "c", "spare"} {
		survivor.Servers = append(survivor.Servers, peerview.Server{RaftID: id + "-00000001", Peer: id + ":1", Voter: id != "spare"})
	}
	nodes := []*peerview.Status{survivor, {RaftID: "b-00000002", Peer: "b:1", Empty: true}}
	failures := map[string]error{"c:1": peer.ErrNoAnswer, "spare:1": peer.ErrNoAnswer, "new:1": peer.ErrNoTLS}
	plan, err := planRecovery(nodes, failures)
	if err != nil || !slices.Equal(plan.Emptied, []string{"b"}) || !slices.Equal(plan.LostVoters, []string{"b", "c"}) {
		t.Fatalf("%+v, %v", plan, err)
	}
	for named, ok := range map[string]bool{"b c spare": false, "b c new:1": false, "b c spare new:1": true, "b c spare new gone:1": true} {
		if err := plan.checkLost(strings.Fields(named)); (err == nil) != ok {
			t.Errorf("%s: %v", named, err)
		}
	}
	for _, refusal := range []error{peertls.ErrUntrusted, peer.ErrNoTLS} {
		failures["c:1"] = refusal
		if _, err := planRecovery(nodes, failures); err == nil {
			t.Errorf("a voter counts as lost after %q", refusal)
		}
	}
}

func TestATLSAlertShowsThatANodeRuns(t *testing.T) {
	here, there := net.Pipe()
	defer here.Close()
	go tls.Server(there, &tls.Config{}).Handshake() // it has no certificate, and so sends an alert
	if err := tls.Client(here, &tls.Config{ServerName: "n2"}).Handshake(); !refusedByNode(err) {
		t.Errorf("%v counts as silence", err)
	}
}
