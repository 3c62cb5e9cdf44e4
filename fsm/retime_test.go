package fsm

import (
	"fmt"
	"testing"
)

func retime(ident, prefix string, expiry int64) Effect {
	return Effect{Op: OpRetime, Ident: []byte(ident), State: []byte(prefix), Expiry: expiry}
}

func TestRetimeChangesMatchingLiveRecordsInOrder(t *testing.T) {
	f := New(nil)
	for _, s := range retimeHistory() {
		s.turn.Term = 1
		f.Apply(logOf(s.index, s.turn, s.effects...))
	}
	for key, want := range map[string]string{
		"k": "ab345", "short": "1", "expired": "-", "long": "-", "tat": "uvwxyz\x00\x40", "before": "uvwxyz", "after": "123456",
	} {
		if got := get(f, 0, key); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
	if got := get(f, 7, "k"); got != "ab" {
		t.Errorf("k in namespace 7 is %q, want ab", got)
	}
}

// A record whose state was its expiry needs a larger block, so the scan allocates.
func TestRetimeMovesRecordsDuringItsScan(t *testing.T) {
	const n = 30_000
	f := New(nil)
	fill(t, f, n, 1<<62)
	takeAll(f)
	apply(t, f, f.Applied()+1, 1, retime("\x01", "abc", 1<<61), retime("\x02", "", 0), retime("\x01", "x", 1<<60))
	if changed, _ := f.Pending(); changed != n || len(f.batch.bulks) != 1 {
		t.Errorf("%d records changed in %d scans, want %d in one", changed, len(f.batch.bulks), n)
	}
	for i := range n {
		if got := get(f, 0, string(key(i))); got != "xbc\x00\x00\x00\x00\x40" {
			t.Fatalf("record %d is %q", i, got)
		}
	}
}

func TestAppendEntryRefusesARetimeBelowItsVersion(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("no panic")
		}
	}()
	AppendEntry(nil, Turn{Version: VersionTxn - 1}, []Effect{retime("\x01", "", 1)})
}

// BenchmarkRetime scans a million records with 16-byte states and 100 identities.
func BenchmarkRetime(b *testing.B) {
	f := New(nil)
	for i := range benchKeys {
		f.Table().load(0, key(i), fmt.Append(nil, "day", i%100), make([]byte, 16), 1<<62)
	}
	b.Run("Idents", func(b *testing.B) {
		for b.Loop() {
			f.Table().Idents(1, func([]byte) {})
		}
	})
	for _, idents := range []int{1, 100} {
		var effects []Effect
		for i := range idents {
			effects = append(effects, retime(fmt.Sprint("day", i), "12345678", 1<<61))
		}
		b.Run(fmt.Sprint("identities=", idents), func(b *testing.B) {
			for b.Loop() {
				apply(b, f, f.Applied()+1, 1, effects...)
			}
		})
	}
}
