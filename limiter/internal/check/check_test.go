package check_test

import (
	"testing"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/check/checktest"
)

const twoRules = `policy.p.rule = [
	{name = "user", by = "user", limits = "fixed:10/day"},
	{name = "team", by = "team", limits = "fixed:12/day"},
]`

// left returns what a caller has left, by a peek.
func left(db *checktest.DB, attrs ...string) int64 {
	c := checktest.Call(0, attrs...)
	c.Peek = true
	return db.Check(c).Verdict.Remaining
}

func settle(db *checktest.DB, hold call.Hold) (*call.Call, error) {
	c := &call.Call{Op: call.Settle, Body: &call.Body{Hold: hold}}
	return c, db.Holds.Settle(c)
}

func TestACheckChargesAllItsRulesOrNone(t *testing.T) {
	db := checktest.New(t, twoRules)
	db.Check(checktest.Call(8, "user=ann", "team=a"))

	denied := db.Check(checktest.Call(5, "user=bob", "team=a")).Body.Check
	if denied.Allowed || denied.Rule != "team" {
		t.Errorf("allowed %v by rule %q, want a denial by team", denied.Allowed, denied.Rule)
	}
	if n := left(db, "user=bob", "team=b"); n != 10 {
		t.Errorf("the denial has left bob %d, want 10", n)
	}
}

func TestOnlyADenialIsAnsweredLocally(t *testing.T) {
	db := checktest.New(t, twoRules)
	db.Check(checktest.Call(10, "user=ann", "team=a"))
	db.Commit()
	for user, want := range map[string]bool{"user=ann": true, "user=bob": false} {
		if answered := db.Checker.CheckLocally(checktest.Call(1, user, "team=a"), false); answered != want {
			t.Errorf("%s: answered locally: %v, want %v", user, answered, want)
		}
	}
	if writes := db.Tx.Writes(); writes != 0 {
		t.Errorf("%d writes, want none", writes)
	}
}

func TestACommitReplacesTheEstimateOnce(t *testing.T) {
	db := checktest.New(t, `policy.p.rule = {name = "r", by = "user", limits = "fixed:10/day", charge = "commit"}`)
	db.Check(checktest.Reserve("job", 6, "user=ann"))
	if n := left(db, "user=ann"); n != 4 {
		t.Errorf("%d left during the hold, want 4", n)
	}
	for _, want := range []int64{1, 0} { // the second commit changes nothing
		c, err := settle(db, call.Hold{Name: []byte("job"), Costs: []call.ActualCost{{Units: 2}}})
		if n := left(db, "user=ann"); err != nil || c.N != want || n != 8 {
			t.Errorf("commit: N = %d, %d left, error %v; want N = %d and 8 left", c.N, n, err, want)
		}
	}
	if _, err := settle(db, call.Hold{Name: []byte("other")}); err != call.HoldUnknown {
		t.Errorf("the commit of an unknown hold: %v", err)
	}
}

func TestARefundUndoesTheCheckWithItsID(t *testing.T) {
	db := checktest.New(t, `policy.p = {refunds = true, rule = {name = "r", by = "user", limits = "fixed:10/day"}}`)
	order := func() *call.Call {
		c := checktest.Call(3, "user=ann")
		c.ID = []byte("order-1")
		return c
	}
	db.Check(order())
	if repeat := db.Check(order()); !repeat.Repeated || left(db, "user=ann") != 7 {
		t.Fatalf("the repeat was charged: %+v", repeat.Verdict)
	}
	digest := call.Digest(order())
	refund, err := db.Holds.Refund(0, 0, &request.Refund{Policy: "p", Digest: digest[:], ID: []byte("order-1")})
	if n := left(db, "user=ann"); err != nil || refund != (check.Refund{Refunded: true, Units: 3}) || n != 10 {
		t.Errorf("%+v, %d left, error %v; want 3 units back and 10 left", refund, n, err)
	}
}
