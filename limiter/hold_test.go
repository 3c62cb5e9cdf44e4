package limiter

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
)

func reserveCall(name string, l algo.Limit, cost int64, ttl time.Duration) Call {
	return Call{Op: TakeAll, Parts: []Part{{Key: []byte("k"), Limit: l, Cost: cost}}, Body: &Body{Hold: Hold{Name: []byte(name), TTL: int64(ttl)}}}
}

func settleCall(name string, a Action, ttl time.Duration) Call {
	return Call{Op: Settle, Body: &Body{Hold: Hold{Name: []byte(name), Action: a, TTL: int64(ttl)}}}
}

func parsed(t testing.TB, text string) algo.Limit {
	l, err := algo.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// The tree must equal a plain list of holds while its pages split, merge and expire.
func TestHeldUnitsMatchAListOfHolds(t *testing.T) {
	type hold struct{ name, units, until int64 }
	const capacity = 2500
	limit, o, rnd := parsed(t, "concurrent:2500"), NewOffline(DefaultConfig()), rand.New(rand.NewPCG(1, 2))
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
			if c.Status != OK || c.Verdict.Allowed != fits || c.Parts[0].Verdict.Remaining != capacity-held {
				t.Fatalf("step %d: %v %+v with %d held", i, c.Status, c.Parts[0].Verdict, held)
			}
		} else {
			h, action := &live[rnd.IntN(len(live))], Action(rnd.IntN(3))
			c := settleCall(fmt.Sprint(h.name), action, ttl)
			if o.Do(now, &c); c.Status != OK || c.N != 1 {
				t.Fatalf("step %d: action %d: %v, %d", i, action, c.Status, c.N)
			}
			h.until = now + int64(ttl)*int64(oneIf(action == Renew))
		}
		mostPages = max(mostPages, o.r.tree.pages.len())
		if size := len(o.entry.Data); size > 4*pageSpans*spanSize { // a renewal writes two pages and the root
			t.Fatalf("step %d wrote %d bytes for %d holds", i, size, len(live))
		}
	}
	if mostPages < 8 || denials == 0 {
		t.Errorf("the run reached %d pages and %d denials", mostPages, denials)
	}
}

func TestParallelReservesNeverExceedTheLimit(t *testing.T) {
	l, limit := newFake().limiter(t, nil), parsed(t, "log:5/15m")
	var admitted, settled atomic.Int64
	var all sync.WaitGroup
	for i := range 25 {
		all.Go(func() {
			admitted.Add(int64(oneIf(ask(l, reserveCall(strconv.Itoa(i), limit, 1, time.Minute)).Verdict.Allowed)))
			for range 3 {
				all.Go(func() { settled.Add(ask(l, settleCall(strconv.Itoa(i), Commit, 0)).N) })
			}
		})
	}
	if all.Wait(); admitted.Load() != 5 || settled.Load() != 5 {
		t.Errorf("%d admitted and %d settled, want 5", admitted.Load(), settled.Load())
	}
}

func TestHoldsAtTheBounds(t *testing.T) {
	var low, own atomic.Bool
	f, limit := newFake(), parsed(t, "log:9/1h")
	l := f.limiter(t, func(c *Config) { c.MaxIDs, c.DiskLow, c.OwnDiskLow = 1, low.Load, own.Load })
	refused := func(l *Limiter, cause string) {
		t.Helper()
		if c := ask(l, reserveCall("b", limit, 1, time.Second)); !strings.Contains(c.ErrorText(), cause) {
			t.Errorf("%s; want %q", c.ErrorText(), cause)
		}
	}
	ask(l, reserveCall("a", limit, 1, time.Second))
	refused(l, "OOM this user has limits.max_ids")
	low.Store(true)
	refused(l, "OOM less than limits.min_free_disk is free on the disks of too many voters;")
	own.Store(true)
	refused(l, "OOM less than limits.min_free_disk is free on the disk of the leader")
	refused(newFake().limiter(t, func(c *Config) { c.MaxMemory = 1 }), "OOM the leader is at limits.max_memory, so")

	f.clock.Add(2e9)
	commit := settleCall("a", Commit, 0)
	commit.Body.Hold.Costs = []ActualCost{{Units: 4}}
	ask(l, commit)
	left := ask(l, Call{Key: []byte("k"), Limit: limit}).Verdict.Remaining
	if s := l.Stats(); left != 5 || s.Overruns != 1 || s.LateCommits != 1 {
		t.Errorf("a late overrun on a low disk left %d, with %+v", left, s)
	}
	f.version.Store(fsm.VersionTxn - 1)
	refused(l, "until the upgrade of all members is complete")
}

func TestWaitersGetPermitsOneByOne(t *testing.T) {
	l, limit := newFake().limiter(t, nil), parsed(t, "concurrent:1")
	ask(l, reserveCall("first", limit, 1, time.Hour))
	done, cancel := make(chan *Call), make(chan struct{})
	for i := range 4 {
		go func() {
			chunk := Chunk{Calls: []Call{reserveCall(strconv.Itoa(i), limit, 1, time.Hour)}}
			l.Wait(&chunk, time.Minute, cancel)
			done <- &chunk.Calls[0]
		}()
	}
	holder := "first"
	for waiting := 4; waiting > 1; waiting-- {
		eventually(t, "the others wait", func() bool { return l.Stats().Waiters == waiting })
		ask(l, settleCall(holder, Cancel, 0))
		c := <-done
		if holder = string(c.Body.Hold.Name); !c.Verdict.Allowed {
			t.Fatalf("waiter %s was denied", holder)
		}
	}
	close(cancel)
	<-done
	if s := l.Stats(); s.Allowed != 4 || s.Denied != 1 || len(l.waiters.lines) != 0 {
		t.Errorf("%+v with %d lines", s, len(l.waiters.lines))
	}
	for range MaxWaiters {
		l.waiters.slots.Acquire(0, MaxWaiters)
	}
	chunk := Chunk{Calls: []Call{reserveCall("more", limit, 1, time.Hour)}}
	if l.Wait(&chunk, time.Minute, nil); chunk.Calls[0].Status != Busy {
		t.Errorf("a waiter over the limit got %v", chunk.Calls[0].Status)
	}
}

func TestStoredHoldLayout(t *testing.T) {
	const stored = "\x01\x10" + "0123456789abcdef" + "\x0e\x01a\x01" + "\x01k\x02\x01\x01\x01n\x04\x01\x06\x08" + "\x01\x0a\x01\x0c" + "\x01\x041/1s\x04\x09\x00\x00\x00\x00\x00\x00\x00"
	want := &holdRecord{digest: [16]byte([]byte("0123456789abcdef")), until: 7, answer: []byte("a"), claims: []claim{{
		key: []byte("k"), cost: 2, optional: true, limits: []heldLimit{{parsed(t, "1/1s"), 2, 9}},
		Terms: policy.Terms{Charge: policy.ChargeFailure, Cost: -1, CostAttribute: "n", ResetOnSuccess: true, Block: []int64{5}, Gaps: []int64{6}, Forget: 3, Ratio: policy.Ratio{Window: 4}},
	}}}
	if got := readHold([]byte(stored), &Limits{}); !reflect.DeepEqual(got, want) || string(want.append(nil)) != stored {
		t.Errorf("read %+v, wrote %q", got, want.append(nil))
	}
	for n := range len(stored) {
		if !readHold([]byte(stored[:n]), &Limits{}).settled {
			t.Errorf("%d bytes read as a live hold", n)
		}
	}
	const ofCheck = stored + "\x01p\x02id\x03"
	want.policy, want.id, want.idNS = []byte("p"), []byte("id"), 3
	if got := readHold([]byte(ofCheck), &Limits{}); !reflect.DeepEqual(got, want) || string(want.append(nil)) != ofCheck {
		t.Errorf("read %+v, wrote %q", got, want.append(nil))
	}
}

// BenchmarkReserve decides and applies one reserve per entry while as many holds expire.
func BenchmarkReserve(b *testing.B) {
	for _, live := range []int{100, 10_000} {
		b.Run(strconv.Itoa(live), func(b *testing.B) {
			limit, o, n := parsed(b, "concurrent:1000000"), NewOffline(DefaultConfig()), int64(0)
			reserve := func() {
				n++
				c := reserveCall(strconv.FormatInt(n, 10), limit, 1, time.Duration(live)*time.Millisecond)
				if o.Do(testStart+n*1e6, &c); !c.Verdict.Allowed || c.Status != OK {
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
