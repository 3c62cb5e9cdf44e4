package take_test

import (
	"testing"
	"time"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/state/statetest"
	"limitd/limiter/internal/take"
)

type taker struct {
	*statetest.DB
	take.Taker
}

func newTaker(t *testing.T) *taker {
	db := statetest.New(t)
	return &taker{db, take.New(db.Tx, new(counter.New(db.Tx)))}
}

// call returns a call on the key k, ready to be decided.
func (db *taker) call(limit string, cost int64, id string) *call.Call {
	c := &call.Call{Op: call.Take, Key: []byte("k"), Limit: *db.Limit(limit), Cost: cost, ID: []byte(id)}
	call.Place(c, db.Tx.Table)
	return c
}

func TestADenialIsAnAnswerThatAFollowerCanGive(t *testing.T) {
	db := newTaker(t)
	if c := db.call("2/1h", 2, ""); db.TakeLocally(c, false) {
		t.Error("an admission was answered locally")
	}
	for _, want := range []bool{true, false} {
		c := db.call("2/1h", 2, "")
		if err := db.Take(c); err != nil || c.Verdict.Allowed != want {
			t.Fatalf("%+v, error %v; want allowed = %v", c.Verdict, err, want)
		}
	}
	db.Commit()
	if c := db.call("2/1h", 1, ""); !db.TakeLocally(c, false) || c.Verdict.RetryAfter != int64(30*time.Minute) {
		t.Errorf("locally: %+v, want a wait of 30m", c.Verdict)
	}
}

func TestAnIDIsChargedAndRefundedOnce(t *testing.T) {
	db := newTaker(t)
	for i, step := range []struct {
		cost, left int64
		repeated   bool
	}{{3, 7, false}, {3, 7, true}, {-2, 9, false}, {-2, 9, true}} {
		c := db.call("10/1h", step.cost, "order-1")
		if err := db.Take(c); err != nil || c.Verdict.Remaining != step.left || c.Repeated != step.repeated {
			t.Errorf("call %d: %d left, repeated %v, error %v; want %+v", i, c.Verdict.Remaining, c.Repeated, err, step)
		}
	}
	if err := db.Take(db.call("10/1h", 4, "order-1")); err != call.IDTaken {
		t.Errorf("another cost under the same ID: error %v", err)
	}
}

func TestTakeAllChargesNothingIfOneLimitDenies(t *testing.T) {
	db := newTaker(t)
	c := &call.Call{Op: call.TakeAll, Parts: []call.Part{
		{Key: []byte("a"), Limit: *db.Limit("10/1h"), Cost: 1},
		{Key: []byte("b"), Limit: *db.Limit("10/1h"), Cost: 11},
	}}
	call.Place(c, db.Tx.Table)
	if err := db.TakeAll(c); err != nil || c.Verdict.Allowed || c.N != 1 || db.Tx.Writes() != 0 {
		t.Errorf("allowed %v, part %d, %d writes, error %v; want a denial by part 1", c.Verdict.Allowed, c.N, db.Tx.Writes(), err)
	}
}
