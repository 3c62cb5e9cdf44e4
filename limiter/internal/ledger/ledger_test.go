package ledger_test

import (
	"slices"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/state/statetest"
)

const (
	day  = 24 * time.Hour
	keep = 40 * day
)

// fixture is one caller under a rule with a quota of 10 units a month, whose totals are kept.
// The first day is 2027-03-01.
type fixture struct {
	*statetest.DB
	t        *testing.T
	counters counter.Counters
	ledger   ledger.Ledger
	key      []byte // the policy and the rule, each after its length, and the caller
	limit    *algo.Limit
}

func newFixture(t *testing.T) *fixture {
	db := statetest.New(t)
	f := &fixture{DB: db, t: t, counters: counter.New(db.Tx), key: []byte("\x03api\x01qann"), limit: db.Limit("fixed:10/month")}
	f.ledger = ledger.New(db.Tx, &f.counters)
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// after commits, and begins the next transaction that much later.
func (f *fixture) after(d time.Duration) {
	f.Advance(d)
	f.counters.Reset()
}

// account returns a new account, as each charge needs.
func (f *fixture) account() *ledger.Account {
	return &ledger.Account{CounterKey: f.Tx.Key(record.PolicySpace, f.key), Credited: f.limit.Ident()}
}

func (f *fixture) periods() []record.BilledLimit { return []record.BilledLimit{{Limit: *f.limit}} }

// charge takes the steps of a refundable check: charge the limit, post to the totals, and keep what a
// refund needs. It returns that, or nil for a denial.
func (f *fixture) charge(units int64, force bool) *record.Spent {
	f.t.Helper()
	account, options := f.account(), ledger.Options{Class: state.Enforced, Refundable: true}
	var v algo.Verdict
	_, err := f.ledger.Charge(account, f.limit, units, force, options, &v)
	f.check(err)
	if !v.Allowed {
		return nil
	}
	f.check(f.ledger.Post(account, &record.Bill{Key: f.key, Keep: int64(keep), Periods: f.periods()}, units, options))
	spent := account.Finish(units)
	f.check(f.ledger.KeepRefundable(spent, f.Tx.Now+int64(keep)))
	return spent
}

func (f *fixture) grant(id string, units int64, ttl time.Duration) {
	f.t.Helper()
	g := record.Grant{Units: units, Left: units, At: f.Tx.Now, Until: f.Tx.Now + int64(ttl)}
	f.check(f.ledger.AddGrant(f.key, &ledger.Grant{Grant: g, ID: id}))
}

// wantRemaining checks the allowance and the credits that are left, together.
func (f *fixture) wantRemaining(want int64) {
	f.t.Helper()
	if got := f.ledger.Peek(f.account(), f.limit, 0).Remaining; got != want {
		f.t.Errorf("%d units remain, want %d", got, want)
	}
}

// total is the first day of a period, its units, and how many of those credits have paid for.
type total struct {
	from           string
	units, credits int64
}

func (f *fixture) wantTotals(want ...total) {
	f.t.Helper()
	var got []total
	for _, series := range f.ledger.Totals(f.key) {
		for _, t := range series.Totals {
			got = append(got, total{time.Unix(0, t.Start).UTC().Format(time.DateOnly), t.Units, t.Credits})
		}
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("the totals are %v, want %v", got, want)
	}
}

func TestATotalOutlastsItsCounterByKeep(t *testing.T) {
	f := newFixture(t)
	f.charge(4, false)
	f.charge(3, false)
	f.after(31 * day)
	f.charge(2, false)
	f.wantRemaining(8)
	f.wantTotals(total{"2027-03-01", 7, 0}, total{"2027-04-01", 2, 0})

	f.after(keep)
	f.wantTotals(total{"2027-04-01", 2, 0})
}

func TestCreditsPayAfterTheAllowanceInTheOrderOfTheirExpiry(t *testing.T) {
	f := newFixture(t)
	f.grant("lasting", 5, 90*day)
	f.grant("brief", 3, day)
	f.wantRemaining(18)

	f.charge(12, false)
	f.wantTotals(total{"2027-03-01", 12, 2})
	if grants := f.ledger.Grants(f.key); grants[0].ID != "brief" || grants[0].Left != 1 || grants[1].Left != 5 {
		t.Errorf("got %+v, want 1 left of the brief grant and 5 of the lasting one", grants)
	}
	if f.charge(7, false) != nil {
		t.Error("7 units were admitted, of 6")
	}
	f.after(day)
	f.wantRemaining(5)
}

func TestARefundReturnsAllowanceAndCreditsAndLowersTheTotal(t *testing.T) {
	f := newFixture(t)
	f.grant("g", 5, 90*day)
	f.charge(4, false)
	spent := f.charge(9, false) // 6 of the allowance and 3 credits
	f.after(time.Hour)
	f.wantRemaining(2)

	if units, err := f.ledger.Refund(spent); units != 9 || err != nil {
		t.Errorf("refunded %d units, %v; want 9", units, err)
	}
	f.wantRemaining(11)
	f.wantTotals(total{"2027-03-01", 4, 0})
}

func TestAnOverrunIsBilledInFull(t *testing.T) {
	f := newFixture(t)
	f.grant("g", 5, 90*day)
	f.charge(40, true)
	f.wantRemaining(0)
	f.wantTotals(total{"2027-03-01", 40, 5})
}

func TestAnAdjustmentChangesOnlyTheTotalOfItsDay(t *testing.T) {
	f := newFixture(t)
	f.charge(7, false)
	f.after(31 * day)
	f.charge(2, false)

	rule := &policy.Rule{Name: "q"}
	rule.Keep = int64(keep)
	q := &ledger.Adjustment{Rule: rule, Key: f.key, ID: "ticket", Units: -8, Day: "2027-03-15", Periods: f.periods()}
	if _, _, err := f.ledger.Adjust(q); err == nil {
		t.Error("a total of 7 was lowered by 8")
	}
	q.Units = -3
	_, _, err := f.ledger.Adjust(q)
	f.check(err)
	f.wantTotals(total{"2027-03-01", 4, 0}, total{"2027-04-01", 2, 0})
	f.wantRemaining(8)
	if earlier, used := f.ledger.AdjustedBefore(q); !used || !earlier.Same {
		t.Errorf("a repeat is not recognised: %+v, used %v", earlier, used)
	}
}

func TestAPurgeCountsOrRemovesAllOfACaller(t *testing.T) {
	f := newFixture(t)
	f.grant("g", 5, 90*day)
	f.charge(12, false)
	f.after(0)

	purge := func(remove bool) {
		t.Helper()
		q := ledger.Purge{Selects: func(key []byte) bool { return slices.Equal(key, f.key) }, Remove: remove}
		got, cursor, err := f.ledger.PurgeStep(q, 0)
		if want := (ledger.Purged{Counters: 1, Totals: 1, Grants: 1, Credits: 3}); got != want || cursor != 0 || err != nil {
			t.Errorf("got %+v, cursor %d, %v; want %+v in one step", got, cursor, err, want)
		}
	}
	purge(false)
	f.wantRemaining(3)
	purge(true)
	f.wantRemaining(10)
	f.wantTotals()
}
