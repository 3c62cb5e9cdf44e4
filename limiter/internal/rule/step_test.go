package rule_test

import (
	"testing"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check/checktest"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
)

// peek resolves and peeks the first rule of the policy for a user.
func peek(db *checktest.DB, cost int64) *rule.Step {
	var plan policy.Plan
	db.Must(plan.Make(db.Policy(), policy.Request{Attrs: checktest.Attrs("user=ann"), Cost: cost}))
	s := &rule.Step{Step: &plan.Steps[0]}
	db.Rules.Resolve(s)
	db.Rules.Peek(s)
	return s
}

func TestUsingUpALimitBlocksTheKey(t *testing.T) {
	db := checktest.New(t, `policy.p.rule = {name = "r", by = "user", limits = "2/1m", block = "1h"}`)
	s := peek(db, 2)
	_, err := db.Rules.Charge(s, nil, ledger.Options{})
	if err != nil || s.Before.Remaining != 2 || s.After.Remaining != 0 {
		t.Fatalf("%d left before and %d after, error %v; want 2 and 0", s.Before.Remaining, s.After.Remaining, err)
	}
	db.Advance(10 * time.Minute) // the limit has refilled
	if x := peek(db, 1).Before; x.Reason != policy.Blocked || x.RetryAfter != int64(50*time.Minute) {
		t.Errorf("reason %v with a wait of %v, want a block for 50m", x.Reason, time.Duration(x.RetryAfter))
	}
}

func TestStepsOnOneCounterCanBeOverdrawn(t *testing.T) {
	db := checktest.New(t, `policy.p.rule = {name = "r", by = "user", limits = "3/1h"}`)
	steps := []*rule.Step{peek(db, 2), peek(db, 2)} // each fits by itself
	for i, want := range []error{nil, rule.ErrOverdrawn} {
		if _, err := db.Rules.Charge(steps[i], nil, ledger.Options{}); err != want {
			t.Errorf("step %d: error %v, want %v", i, err, want)
		}
	}
}

func TestADeferredChargeLeavesAClaimToCommit(t *testing.T) {
	db := checktest.New(t, `policy.p.rule = {name = "r", by = "user", limits = "fixed:10/day", charge = "commit"}`)
	s, hold := peek(db, 4), record.Hold{Policy: []byte("p"), Until: db.Tx.Now + int64(time.Minute)}
	deferred, err := db.Rules.Charge(s, &hold, ledger.Options{})
	if err != nil || !deferred || len(hold.Claims) != 1 || peek(db, 1).Before.Remaining != 6 {
		t.Fatalf("deferred %v with the claims %+v, error %v", deferred, hold.Claims, err)
	}
	db.Advance(time.Minute) // the held units expire
	claim := &hold.Claims[0]
	account := db.Rules.AccountOfClaim(s.CounterKey, s.Rule, &hold, claim)
	overrun, err := db.Rules.Commit(&account, claim, 7, call.NoOutcome, ledger.Options{})
	if left := peek(db, 1).Before.Remaining; err != nil || !overrun || left != 3 {
		t.Errorf("overrun %v and %d left, error %v; want an overrun and 3 left", overrun, left, err)
	}
}
