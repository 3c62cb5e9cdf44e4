package fsm

import (
	"bytes"
	"fmt"
	"math"
	"testing"
	"time"
)

// onOneKey returns an effect for each of n records of one key. A record's state is its identity.
func onOneKey(op Op, n int, expiry int64) []Effect {
	effects := make([]Effect, n)
	for i := range effects {
		ident := fmt.Append(nil, "period", i)
		effects[i] = Effect{Op: op, Key: []byte("wide"), Ident: ident, State: ident, Expiry: expiry}
	}
	return effects
}

// longestProbe is the largest distance of a slot from its home, in any index of the table.
func longestProbe(t *Table) (longest int) {
	measure := func(x *index) {
		for i, s := range x.slots {
			if s.ref != 0 {
				longest = max(longest, i-x.home(s.tag))
			}
		}
	}
	for i := range t.shard {
		measure(&t.shard[i].index)
		for _, k := range t.shard[i].buckets {
			measure(&k.byIdent)
		}
	}
	return longest
}

func TestManyRecordsOfOneKeyKeepProbesShort(t *testing.T) {
	const n, neighbours = 10_000, 5000
	f, wide := New(nil), []byte("wide")
	check := func(when string, want int) {
		t.Helper()
		tab := f.Table()
		h := tab.Hash(0, wide)
		var idents [][]byte
		tab.Records(h, 0, wide, func(r Record) { idents = append(idents, bytes.Clone(r.Ident)) })
		if len(idents) != want || tab.Len(0) != want+neighbours {
			t.Fatalf("%s: the key has %d records and the table %d, want %d and %d", when, len(idents), tab.Len(0), want, want+neighbours)
		}
		for _, ident := range idents {
			if state, _, _ := tab.Get(h, 0, wide, ident, nil); !bytes.Equal(state, ident) {
				t.Fatalf("%s: %s has the state %q", when, ident, state)
			}
		}
		if keys, _ := tab.Scan(0, 0, 2*n, f.Time()); len(keys) != neighbours+min(want, 1) {
			t.Errorf("%s: a scan finds %d keys", when, len(keys))
		}
		if probe := longestProbe(tab); probe > 100 {
			t.Errorf("%s: a lookup probes %d slots", when, probe)
		}
	}
	fill(t, f, neighbours, 1<<62)
	before := f.Table().Bytes()
	apply(t, f, f.Applied()+1, 1, onOneKey(OpSplice, n, 100)...)
	check("created", n)

	store := openStore(t, t.TempDir())
	if err := persist(t, f, store, f.Applied()); err != nil {
		t.Fatal(err)
	}
	f = New(store)
	if err := f.Restore(open(t, store)); err != nil {
		t.Fatal(err)
	}
	check("restored", n)

	apply(t, f, f.Applied()+1, 1, onOneKey(OpDelete, n-100, 0)...)
	takeAll(f)
	f.Sweep(math.MaxInt)
	check("mostly deleted and compacted", 100)
	if extra := f.Table().Bytes() - before; extra > 32<<10 {
		t.Errorf("100 records hold %d bytes", extra)
	}

	apply(t, f, f.Applied()+1, 100)
	f.Sweep(math.MaxInt)
	takeAll(f)
	check("swept", 0)
	if s := f.Table().of(f.Table().Hash(0, wide)); len(s.buckets) != 0 || s.bucketBytes != 0 {
		t.Errorf("%d buckets of %d bytes are left", len(s.buckets), s.bucketBytes)
	}
}

func TestKeysWithOneTagStayApartInABucket(t *testing.T) {
	s := &newTable([16]byte{}).shard[0]
	nameOf := func(i int) name { return name{7, uint8(i % 2), key(i / 2), []byte{1}} }
	for i := range 3 * maxRun {
		s.put(nameOf(i), nil, true, int64(i))
	}
	for i := range 3 * maxRun {
		b, x := s.find(nameOf(i))
		if b == nil || b.expiry() != int64(i) {
			t.Fatalf("record %d is missing or is another key's", i)
		}
		s.unlink(nameOf(i), x.ref)
	}
}

// BenchmarkOneKey reports ns per record for each pass over the records of one key.
func BenchmarkOneKey(b *testing.B) {
	for _, n := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			splices, deletes := onOneKey(OpSplice, n, 100), onOneKey(OpDelete, n, 0)
			took := map[string]time.Duration{}
			pass := func(what string, fn func()) {
				start := time.Now()
				fn()
				took[what] += time.Since(start)
			}
			for b.Loop() {
				f := New(nil)
				pass("load", func() {
					for _, e := range splices {
						f.Table().load(0, e.Key, e.Ident, e.State, e.Expiry)
					}
				})
				pass("delete", func() { apply(b, f, 1, 1, deletes...) })
				pass("snapshot", func() { takeAll(f) })
				pass("splice", func() { apply(b, f, 2, 1, splices...) })
				apply(b, f, 3, 100)
				pass("sweep", func() { f.Sweep(math.MaxInt) })
			}
			for what, d := range took {
				b.ReportMetric(float64(d)/float64(b.N*n), what+"-ns")
			}
		})
	}
}
