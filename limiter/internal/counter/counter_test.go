package counter_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/state/statetest"
)

// fixture is one limit of one key.
type fixture struct {
	*statetest.DB
	t        *testing.T
	counters counter.Counters
	key      txn.Key
	limit    *algo.Limit
}

func newFixture(t *testing.T, limit string) *fixture {
	db := statetest.New(t)
	return &fixture{DB: db, t: t, counters: counter.New(db.Tx), key: db.Key("k"), limit: db.Limit(limit)}
}

// after commits, and begins the next transaction that much later.
func (f *fixture) after(d time.Duration) {
	f.Advance(d)
	f.counters.Reset()
}

func (f *fixture) charge(q counter.Charge) (v algo.Verdict, receipt algo.Receipt) {
	f.t.Helper()
	receipt, _, err := f.counters.Charge(f.key, f.limit, q, &v)
	if err != nil {
		f.t.Fatal(err)
	}
	return v, receipt
}

// hold sets units aside. Like the engine, it also stores a record in HoldSpace, because later
// transactions look for held units only if that namespace has one.
func (f *fixture) hold(units int64, ttl time.Duration) (held record.HeldLimit, until int64) {
	f.t.Helper()
	until = f.Tx.Now + int64(ttl)
	held, err := f.counters.Hold(state.Ordinary, f.key, f.limit, units, until)
	if err == nil {
		name := f.Tx.Key(record.HoldSpace, fmt.Append(nil, until))
		err = f.Tx.Store(state.Ordinary, name, record.HoldSubkey(0), []byte("a hold"), until)
	}
	if err != nil {
		f.t.Fatal(err)
	}
	return held, until
}

func (f *fixture) wantRemaining(want int64) {
	f.t.Helper()
	if got := f.counters.Peek(f.key, f.limit, 0).Remaining; got != want {
		f.t.Errorf("%d units remain, want %d", got, want)
	}
}

func (f *fixture) wantDenial(v algo.Verdict, wait time.Duration) {
	f.t.Helper()
	if v.Allowed || v.RetryAfter != int64(wait) {
		f.t.Errorf("got %+v, want a denial for %v", v, wait)
	}
}

func TestAChargeIsStoredAndADenialIsNot(t *testing.T) {
	f := newFixture(t, "10/10s")
	if v, _ := f.charge(counter.Charge{Cost: 7}); !v.Allowed || v.Remaining != 3 {
		t.Errorf("got %+v, want an admission that leaves 3", v)
	}
	f.after(time.Second)
	f.wantRemaining(4)

	v, _ := f.charge(counter.Charge{Cost: 6})
	f.wantDenial(v, 2*time.Second)
	if effects := f.Tx.Effects(); len(effects) != 0 {
		t.Errorf("the denial wrote %v", effects)
	}
}

func TestAForcedChargeIsDebt(t *testing.T) {
	f := newFixture(t, "10/10s")
	f.charge(counter.Charge{Cost: 25, Force: true})
	f.wantDenial(f.counters.Peek(f.key, f.limit, 1), 16*time.Second)
}

func TestUndoReturnsOnlyWhatItsChargeStillUses(t *testing.T) {
	f := newFixture(t, "fixed:10/1m")
	_, first := f.charge(counter.Charge{Cost: 4, Tag: f.Tx.NewTag()})
	_, second := f.charge(counter.Charge{Cost: 3, Tag: f.Tx.NewTag()})
	if returned, err := f.counters.UndoUnits(f.key, f.limit, 3, second); returned != 3 || err != nil {
		t.Errorf("in the same window: %d units, %v; want 3", returned, err)
	}
	f.wantRemaining(6)

	f.after(time.Minute)
	f.charge(counter.Charge{Cost: 5})
	if returned, err := f.counters.UndoUnits(f.key, f.limit, 4, first); returned != 0 || err != nil {
		t.Errorf("in the next window: %d units, %v; want 0", returned, err)
	}
	f.wantRemaining(5)
}

func TestHeldUnitsAreUnavailableUntilReleasedOrExpired(t *testing.T) {
	f := newFixture(t, "100/1s")
	f.hold(60, time.Minute)
	held, until := f.hold(30, time.Hour)
	f.after(20 * time.Second)
	f.wantRemaining(10)
	v, _ := f.charge(counter.Charge{Cost: 11})
	f.wantDenial(v, time.Second)
	f.after(39700 * time.Millisecond)
	v, _ = f.charge(counter.Charge{Cost: 11})
	f.wantDenial(v, 300*time.Millisecond)

	f.after(300 * time.Millisecond)
	f.wantRemaining(70)
	if err := f.counters.Release(f.key, &held, until); err != nil {
		t.Fatal(err)
	}
	f.wantRemaining(100)
}

func TestHoldsOnManyPagesExpireOneByOne(t *testing.T) {
	const holds = 3 * counter.PageSpans
	f := newFixture(t, "concurrent:1000")
	for i := range holds {
		f.hold(1, time.Duration(i+1)*time.Second)
	}
	for live := int64(holds); live >= 0; live-- {
		f.wantRemaining(1000 - live)
		f.after(time.Second)
	}
}

func TestFullMemoryRefusesOnlyNewCounters(t *testing.T) {
	f := newFixture(t, "fixed:10/1m")
	f.charge(counter.Charge{Cost: 1})
	f.after(0)
	f.Tx.Config.MaxMemory = 1

	f.charge(counter.Charge{Cost: 1})
	f.wantRemaining(8)
	_, _, err := f.counters.Charge(f.Key("new"), f.limit, counter.Charge{Cost: 1}, &algo.Verdict{})
	if _, ok := errors.AsType[state.NoRoom](err); !ok {
		t.Errorf("a new key: %v, want NoRoom", err)
	}
}
