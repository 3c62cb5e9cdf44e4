package engine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// The tree must equal a plain list of holds while its pages split, merge and expire.
func TestHeldUnitsMatchAListOfHolds(t *testing.T) {
	type hold struct{ name, units, until int64 }
	const capacity = 2500
	limit, o, rnd := parsed(t, "concurrent:2500"), offline(0), rand.New(rand.NewPCG(1, 2))
	var live []hold
	now, mostPages, denials := testStart, 0, 0
	for i := range int64(20_000) {
		now += rnd.Int64N(3) * 1e6
		live = slices.DeleteFunc(live, func(h hold) bool { return h.until <= now })
		held := int64(0)
		for _, h := range live {
			held += h.units
		}
		ttl := time.Duration(1+rnd.IntN(6000)) * time.Millisecond
		if growing := i/2500%2 == 0; len(live) == 0 || (rnd.IntN(8) > 0) == growing {
			h := hold{i, 1 + rnd.Int64N(4), now + int64(ttl)}
			c := reserveCall(fmt.Sprint(i), limit, h.units, ttl)
			fits := held+h.units <= capacity
			if o.Do(now, &c); fits {
				live, held = append(live, h), held+h.units
			} else {
				denials++
			}
			if c.Status != call.OK || c.Verdict.Allowed != fits || c.Parts[0].Verdict.Remaining != capacity-held {
				t.Fatalf("step %d: %v %+v with %d held", i, c.Status, c.Parts[0].Verdict, held)
			}
		} else {
			h, action := &live[rnd.IntN(len(live))], call.Action(rnd.IntN(3))
			c := settleCall(fmt.Sprint(h.name), action, ttl)
			if o.Do(now, &c); c.Status != call.OK || c.N != 1 {
				t.Fatalf("step %d: action %d: %v, %d", i, action, c.Status, c.N)
			}
			h.until = now + int64(ttl)*int64(oneIf(action == call.Renew))
		}
		root, _ := state.Load(&o.r.tx, o.r.tx.Key(0, []byte("k")), limit.HeldIdent(), record.DecodeHeld)
		mostPages = max(mostPages, root.Pages.Len())
		if size := len(o.entry.Data); size > 4*counter.PageSpans*24 { // a renewal writes two pages and the root
			t.Fatalf("step %d wrote %d bytes for %d holds", i, size, len(live))
		}
	}
	if mostPages < 8 || denials == 0 {
		t.Errorf("the run reached %d pages and %d denials", mostPages, denials)
	}
}

// BenchmarkReserve decides and applies one reserve per entry while as many holds expire.
func BenchmarkReserve(b *testing.B) {
	for _, live := range []int{100, 10_000} {
		b.Run(strconv.Itoa(live), func(b *testing.B) {
			limit, o, n := parsed(b, "concurrent:1000000"), offline(0), int64(0)
			reserve := func() {
				n++
				c := reserveCall(strconv.FormatInt(n, 10), limit, 1, time.Duration(live)*time.Millisecond)
				if o.Do(testStart+n*1e6, &c); !c.Verdict.Allowed || c.Status != call.OK {
					b.Fatal(c.Status)
				}
			}
			for range live {
				reserve()
			}
			for b.Loop() {
				reserve()
			}
		})
	}
}
