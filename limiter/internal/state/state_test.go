package state_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/state/statetest"
)

var subkey = []byte{1}

// store writes a record of that many bytes that does not expire.
func store(db *statetest.DB, class state.Class, ns uint8, name string, size int) error {
	return db.Tx.Store(class, db.Tx.Key(ns, []byte(name)), subkey, make([]byte, size), record.Forever)
}

func isNoRoom(err error) bool {
	_, ok := errors.AsType[state.NoRoom](err)
	return ok
}

func TestARecordIsReadUntilItExpires(t *testing.T) {
	db := statetest.New(t)
	k, receipt := db.Key("k"), record.Receipt{Run: 7, Round: 3}
	until := db.Tx.Now + int64(time.Minute)
	if err := db.Tx.Store(state.Ordinary, k, subkey, receipt.Append(nil), until); err != nil {
		t.Fatal(err)
	}

	db.Advance(time.Minute - 1)
	if got, expiry := state.Load(db.Tx, k, subkey, record.DecodeReceipt); got != receipt || expiry != until {
		t.Errorf("just before the expiry: %+v until %d, want %+v until %d", got, expiry, receipt, until)
	}
	db.Advance(1)
	if got, expiry := state.Load(db.Tx, k, subkey, record.DecodeReceipt); got != (record.Receipt{}) || expiry != 0 {
		t.Errorf("at the expiry: %+v until %d, want nothing", got, expiry)
	}
}

func TestEachClassLeavesItsReserve(t *testing.T) {
	// A new record with a key of one byte counts as its value and 42 bytes.
	const overhead = 42
	for _, c := range []struct {
		name  string
		class state.Class
		room  int
	}{
		{"ordinary", state.Ordinary, 900},
		{"enforced", state.Enforced, 980},
		{"admin", state.Admin, 1000},
	} {
		db := statetest.New(t)
		db.Tx.Config.MaxMemory = 1000
		if err := store(db, c.class, record.TotalSpace, "k", c.room-overhead+1); !isNoRoom(err) {
			t.Errorf("%s, one byte above %d: %v, want NoRoom", c.name, c.room, err)
		}
		if err := store(db, c.class, record.TotalSpace, "k", c.room-overhead); err != nil {
			t.Errorf("%s, %d bytes: %v", c.name, c.room, err)
		}
		if err := store(db, state.Unbounded, record.TotalSpace, "j", 5000); err != nil {
			t.Errorf("unbounded: %v", err)
		}
	}
}

func TestRollbackDiscardsWritesAndFreesTheirMemory(t *testing.T) {
	db := statetest.New(t)
	db.Tx.Config.MaxMemory = 1000
	sp := db.Tx.Savepoint()
	if err := store(db, state.Ordinary, 0, "first", 600); err != nil {
		t.Fatal(err)
	}
	if err := store(db, state.Ordinary, 0, "second", 600); !isNoRoom(err) {
		t.Fatalf("beside the first: %v, want NoRoom", err)
	}

	db.Tx.Rollback(sp)
	if err := store(db, state.Ordinary, 0, "second", 600); err != nil {
		t.Fatalf("after the rollback: %v", err)
	}
	db.Commit()
	if first, second := db.Tx.Records(db.Key("first")), db.Tx.Records(db.Key("second")); first != 0 || second != 1 {
		t.Errorf("the keys have %d and %d records, want 0 and 1", first, second)
	}
}

func TestALowDiskRefusesWritesButNotRemovals(t *testing.T) {
	db := statetest.New(t)
	if err := store(db, state.Ordinary, 0, "k", 8); err != nil {
		t.Fatal(err)
	}
	db.Tx.Config.DiskLow = func() bool { return true }
	if err := store(db, state.Admin, 0, "k", 8); !isNoRoom(err) || !strings.Contains(err.Error(), "the disk of the leader n1") {
		t.Errorf("a write: %v, want NoRoom on the leader's disk", err)
	}
	if err := db.Tx.Remove(db.Key("k"), subkey); err != nil || db.Tx.Records(db.Key("k")) != 0 {
		t.Errorf("the record was not removed: %v", err)
	}
}

func TestAFullKeyTakesNoFurtherRecord(t *testing.T) {
	db := statetest.New(t)
	db.Tx.Config.MaxRecordsPerKey = 2
	var got []error
	for _, subkey := range []byte{1, 2, 3, 1} {
		got = append(got, db.Tx.Store(state.Ordinary, db.Key("k"), []byte{subkey}, []byte("x"), record.Forever))
	}
	if want := []error{nil, nil, state.ErrKeyFull, nil}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAnUnreadableRecordFailsTheWritesOfItsCall(t *testing.T) {
	db := statetest.New(t)
	if err := store(db, state.Ordinary, 0, "short", 3); err != nil {
		t.Fatal(err)
	}
	state.Load(db.Tx, db.Key("short"), subkey, record.DecodeReceipt)
	err := store(db, state.Ordinary, 0, "other", 8)
	if _, ok := errors.AsType[state.Unreadable](err); !ok {
		t.Errorf("in the same call: %v, want Unreadable", err)
	}
	db.Tx.EndCall()
	if err := store(db, state.Ordinary, 0, "other", 8); err != nil {
		t.Errorf("in the next call: %v", err)
	}
}

func TestOnlyAHundredthOfALimitIsAnsweredEarly(t *testing.T) {
	db := statetest.New(t)
	var got []state.Timing
	for _, cost := range []int64{6, 4, 1} {
		db.Tx.Timing = state.Early
		db.Tx.CountUncommitted(db.Key("k"), subkey, cost, 1000)
		got = append(got, db.Tx.Timing)
	}
	if want := []state.Timing{state.Early, state.Early, state.OverAmount}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
