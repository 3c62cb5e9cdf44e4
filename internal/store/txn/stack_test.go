package txn

import (
	"maps"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"limitd/fsm"
)

// Time advances within each transaction, and the one below is applied at any moment.
func TestStackedTransactionsBehaveLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f, now, want := fsm.New(nil), int64(1), map[name]stored{}
		tx, spare := &Txn{}, &Txn{}
		var inFlight []byte
		upTo := func(n int) int { return rapid.IntRange(0, n).Draw(t, "n") }
		land := func() {
			if inFlight == nil {
				return
			}
			if r := f.Apply(&raft.Log{Index: f.Applied() + 1, Term: 1, Data: inFlight}).(fsm.Result); r.Outcome != fsm.Applied {
				t.Fatalf("entry was not applied: %+v", r)
			}
			inFlight = nil
			f.Sweep(1 << 20)
		}
		tx.Begin(f.Table(), now)
		for range 200 {
			n := name{0, byte(upTo(3) / 3), byte(upTo(1))}
			k, ident := tx.Key(n.ns, []byte{n.key}), []byte{n.ident}
			value, expiry := rapid.SliceOfN(rapid.Byte(), 0, 8).Draw(t, "value"), now+4-int64(upTo(4))
			switch op := upTo(19); {
			case op < 10:
				old := want[n].value
				drop := upTo(len(old))
				cut := upTo(len(old) - drop)
				must(t, tx.Splice(k, ident, drop, cut, value, expiry))
				want[n] = stored{old[drop:len(old)-cut] + string(value), expiry}
			case op == 10:
				must(t, tx.Put(k, ident, value, expiry))
				want[n] = stored{string(value), expiry}
			case op == 11:
				must(t, tx.Delete(k, ident))
				delete(want, n)
			case op == 12:
				_, err := tx.DeleteKey(k)
				must(t, err)
				maps.DeleteFunc(want, func(x name, _ stored) bool { return x.key == n.key })
			case op < 16:
				now++
				tx.Advance(now)
			case op == 16:
				land()
			default:
				land()
				tx.Detach()
				bound := tx.Size() + tx.Exposed()
				if tx.Seal(); tx.Size() > bound {
					t.Fatalf("sealed to %d bytes, expected at most %d", tx.Size(), bound)
				}
				base := f.State().Last
				inFlight = fsm.AppendEntry(nil, fsm.Turn{Base: base, Term: 1, At: now, Version: fsm.VersionCut}, tx.Effects())
				spare.BeginAbove(tx, base)
				tx, spare = spare, tx
			}
			maps.DeleteFunc(want, func(_ name, s stored) bool { return s.expiry <= now })
			expect(t, tx, want)
		}
	})
}
