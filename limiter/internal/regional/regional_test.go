package regional_test

import (
	"testing"
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check/checktest"
	"limitd/limiter/internal/regional"
)

// A node may have 10 units unconfirmed.
const tenPercent = `policy.p = {regional = "10%", rule = {name = "r", by = "user", limits = "fixed:100/day"}}`

// node is a non-voter, with its own replica.
type node struct {
	regional.Admitter
	backlog *regional.Backlog
}

func newNode(t *testing.T) *node {
	replica := checktest.New(t, tenPercent)
	backlog := regional.NewBacklog(regional.BacklogConfig{
		Stream: "node-1", MaxAge: time.Second, NonVoter: func() bool { return true }, Paused: func() bool { return false },
		Now: func() int64 { return 0 }, Added: func() {},
	})
	return &node{regional.Admitter{Parts: replica.Parts, Checker: replica.Checker, Replica: replica.FSM}, backlog}
}

func TestANodeAdmitsUpToItsShare(t *testing.T) {
	n := newNode(t)
	for _, left := range []int64{96, 92} {
		c := checktest.Call(4, "user=ann")
		if !n.Applies(c, n.backlog) || !n.Check(c, n.backlog) || c.Verdict.Remaining != left {
			t.Fatalf("%+v, want an admission with %d left", c.Verdict, left)
		}
	}
	c := checktest.Call(4, "user=ann")
	if n.Check(c, n.backlog) || regional.CauseNames[call.MetaOf(c).ForwardCause] != "share" {
		t.Errorf("the third check is not forwarded for its share: %+v", call.MetaOf(c))
	}
	if last := n.backlog.Forwarding([]call.Call{*c}, n.Documents.Current(), true); last != 2 {
		t.Errorf("it waits for report %d, want 2", last)
	}
}

func TestABatchThatIsSentTwiceIsRecordedOnce(t *testing.T) {
	n, leader := newNode(t), checktest.New(t, tenPercent)
	n.Check(checktest.Call(4, "user=ann"), n.backlog)
	n.Check(checktest.Call(3, "user=ann"), n.backlog)
	for range 2 {
		calls, last := n.backlog.Batches(0)
		q, err := request.Decode(calls[0].Body.Args)
		leader.Must(err)
		if recorded, err := regional.Record(leader.Tx, leader.Holds, q.(*request.Report)); err != nil || recorded != last {
			t.Fatalf("recorded up to %d of %d, error %v", recorded, last, err)
		}
	}
	if left := leader.Check(checktest.Call(1, "user=ann")).Verdict.Remaining; left != 92 {
		t.Errorf("%d left on the leader after one more, want 92", left)
	}
}
