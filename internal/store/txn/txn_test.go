package txn

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"limitd/fsm"
)

type fataler interface{ Fatalf(string, ...any) }

// commit applies the effects of tx to f and returns the size of the entry.
func commit(t fataler, f *fsm.FSM, tx *Txn) int {
	turn := fsm.Turn{Base: f.State().Last, Term: 1, At: tx.Now(), Version: fsm.VersionCut}
	entry := fsm.AppendEntry(nil, turn, tx.Effects())
	if r := f.Apply(&raft.Log{Index: turn.Base + 1, Term: 1, Data: entry}).(fsm.Result); r.Outcome != fsm.Applied {
		t.Fatalf("entry was not applied: %+v", r)
	}
	return len(entry)
}

func must(t fataler, err error) {
	if err != nil {
		t.Fatalf("%v", err)
	}
}

type name struct{ ns, key, ident byte }

type stored struct {
	value  string
	expiry int64
}

// expect checks that Get, View and Range all show the records of want.
func expect(t fataler, tx *Txn, want map[name]stored) {
	got, viewed, ranged := map[name]stored{}, map[name]stored{}, map[name]stored{}
	of := func(v Value) stored { return stored{string(v.Head) + string(v.Tail), v.Expiry} }
	calls := 0
	for i := range byte(4) {
		k := tx.Key(i/2*200, []byte{i % 2})
		tx.Range(k, func(ident []byte, v Value) { ranged[name{k.NS, i % 2, ident[0]}] = of(v); calls++ })
		for ident := range byte(3) {
			n := name{k.NS, i % 2, ident}
			if value, expiry, ok := tx.Get(k, []byte{ident}); ok {
				got[n] = stored{string(value), expiry}
			}
			tx.View(k, []byte{ident}, func(v Value) {
				if v.Expiry != 0 {
					viewed[n] = of(v)
				}
			})
		}
	}
	if !maps.Equal(got, want) || !maps.Equal(viewed, want) || !maps.Equal(ranged, want) || calls != len(want) {
		t.Fatalf("want %v\nGet %v\nView %v\nRange %v in %d calls", want, got, viewed, ranged, calls)
	}
}

func TestTransactionBehavesLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f, now, want := fsm.New(nil), int64(1), map[name]stored{}
		var tx Txn
		var points []Savepoint
		var saved []map[name]stored
		upTo := func(n int) int { return rapid.IntRange(0, n).Draw(t, "n") }
		tx.Begin(f.Table(), now)
		for range 150 {
			n := name{byte(200 * (upTo(4) / 4)), byte(upTo(3) / 3), byte(upTo(2))}
			k, ident := tx.Key(n.ns, []byte{n.key}), []byte{n.ident}
			value, expiry := rapid.SliceOfN(rapid.Byte(), 0, 30).Draw(t, "value"), now+9-int64(upTo(9))
			switch op := upTo(23); {
			case op < 9:
				old := want[n].value
				drop := upTo(len(old))
				cut := upTo(len(old) - drop)
				must(t, tx.Splice(k, ident, drop, cut, value, expiry))
				want[n] = stored{old[drop:len(old)-cut] + string(value), expiry}
			case op < 12:
				must(t, tx.Put(k, ident, value, expiry))
				want[n] = stored{string(value), expiry}
			case op == 12:
				must(t, tx.Delete(k, ident))
				delete(want, n)
			case op == 13:
				before := len(want)
				maps.DeleteFunc(want, func(x name, _ stored) bool { return x.ns == n.ns && x.key == n.key })
				if existed, err := tx.DeleteKey(k); err != nil || existed != (len(want) < before) {
					t.Fatalf("DeleteKey: %v, %v", existed, err)
				}
			case op == 14 && n.key == 0:
				must(t, tx.Clear(n.ns))
				maps.DeleteFunc(want, func(x name, _ stored) bool { return x.ns == n.ns })
			case op == 14:
				must(t, tx.ClearAll())
				clear(want)
			case op < 18:
				points, saved = append(points, tx.Savepoint()), append(saved, maps.Clone(want))
			case len(points) > 0:
				last := len(points) - 1
				if op%2 == 0 {
					tx.Release()
				} else {
					tx.Rollback(points[last])
					want = saved[last]
				}
				points, saved = points[:last], saved[:last]
			default:
				if size := commit(t, f, &tx); size > tx.Size()+40 {
					t.Fatalf("entry of %d bytes, Size is %d", size, tx.Size())
				}
				now += int64(upTo(2))
				tx.Begin(f.Table(), now)
			}
			clear(value) // the transaction must have its own copies
			k.Name[0], ident[0] = 99, 99
			maps.DeleteFunc(want, func(_ name, s stored) bool { return s.expiry <= now })
			expect(t, &tx, want)
		}
	})
}

func TestManyRecords(t *testing.T) {
	f := fsm.New(nil)
	var tx Txn
	tx.Begin(f.Table(), 1)
	const n = 30_000
	wide := tx.Key(0, []byte("wide"))
	for i := range n {
		b := fmt.Append(nil, i)
		must(t, tx.Put(tx.Key(0, b), []byte{1}, b, 2))
		must(t, tx.Put(wide, b, b, 2))
	}
	for i := range n {
		b := fmt.Append(nil, i)
		x, _, _ := tx.Get(tx.Key(0, b), []byte{1})
		if y, _, _ := tx.Get(wide, b); string(x) != string(b) || string(y) != string(b) {
			t.Fatalf("record %d reads %q and %q", i, x, y)
		}
	}
	if _, err := tx.DeleteKey(wide); err != nil || len(tx.Effects()) != n {
		t.Fatalf("%d effects after DeleteKey, want %d: %v", len(tx.Effects()), n, err)
	}
	tx.Begin(f.Table(), 1)
	if _, _, ok := tx.Get(tx.Key(0, []byte("1")), []byte{1}); ok {
		t.Fatal("an uncommitted record survived Begin")
	}
}

func TestRefusedWritesChangeNothing(t *testing.T) {
	f := fsm.New(nil)
	var tx Txn
	tx.Begin(f.Table(), 1)
	k, ident, huge := tx.Key(0, []byte("k")), []byte{1}, make([]byte, fsm.MaxState+1)
	if err := tx.Put(k, ident, huge, 2); !errors.Is(err, ErrTooLarge) {
		t.Errorf("large value: %v", err)
	}
	must(t, tx.Put(k, ident, huge[1:], 2))
	for what, err := range map[string]error{
		"key":         tx.Put(tx.Key(0, huge[:fsm.MaxKey+1]), ident, nil, 2),
		"subkey":      tx.Put(k, huge[:fsm.MaxIdent+1], nil, 2),
		"splice":      tx.Splice(k, ident, 0, 0, ident, 2),
		"transaction": tx.Put(k, []byte{2}, huge[1:], 2),
	} {
		if !errors.Is(err, ErrTooLarge) {
			t.Errorf("large %s: %v", what, err)
		}
	}
	if err := tx.Splice(k, ident, fsm.MaxState, 1, nil, 2); !errors.Is(err, ErrRange) {
		t.Errorf("splice beyond the value: %v", err)
	}
	if e := tx.Effects(); len(e) != 1 || len(e[0].State) != fsm.MaxState || tx.Size() < fsm.MaxState {
		t.Errorf("%d effects of %d bytes", len(e), tx.Size())
	}
	tx.BeginReadOnly(f.Table(), 1)
	for i, err := range []error{tx.Put(k, ident, nil, 2), tx.Splice(k, ident, 0, 0, nil, 2), tx.Delete(k, ident), tx.Clear(0), tx.ClearAll()} {
		if !errors.Is(err, ErrReadOnly) || len(tx.Effects()) > 0 {
			t.Errorf("read-only write %d: %v", i, err)
		}
	}
}
