package limiter

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/algo"
	"limitd/fsm"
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
	for _, denied := range l.waiters.wake(l.engine.Contests(new(reserveCall("", limit, 1, time.Hour)))) {
		<-denied // the last waiter has had its turn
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

// startWaiter reserves permits with a wait, and returns when the call stands in line.
func startWaiter(t *testing.T, l *Limiter, c Call, done chan<- *Call) {
	before := l.Stats().Waiters
	go func() {
		chunk := Chunk{Calls: []Call{c}}
		l.Wait(&chunk, time.Hour, t.Context().Done())
		done <- &chunk.Calls[0]
	}()
	eventually(t, "it waits", func() bool { return l.Stats().Waiters > before })
}

func TestAWorkerThatAsksAgainGoesBehindTheWaiters(t *testing.T) {
	for _, text := range []string{"concurrent:1", "log:1/1h"} {
		l, limit, done := newFake().limiter(t, nil), parsed(t, text), make(chan *Call, 2)
		ask(l, reserveCall("0", limit, 1, time.Hour))
		startWaiter(t, l, reserveCall("1", limit, 1, time.Hour), done)
		for i := range 20 {
			ask(l, settleCall(strconv.Itoa(i), Cancel, 0))
			go func() {
				chunk := Chunk{Calls: []Call{reserveCall(strconv.Itoa(i+2), limit, 1, time.Hour)}}
				l.Wait(&chunk, time.Hour, t.Context().Done())
				done <- &chunk.Calls[0]
			}()
			if c := <-done; string(c.Body.Hold.Name) != strconv.Itoa(i+1) || !c.Verdict.Allowed {
				t.Fatalf("%s: %s ended with %+v before %d", text, c.Body.Hold.Name, c.Verdict, i+1)
			}
			eventually(t, "the other waits", func() bool { return l.Stats().Waiters == 1 })
		}
	}
}

func TestSmallCostsDoNotStarveALargeOneOfPermits(t *testing.T) {
	l, limit, done := newFake().limiter(t, nil), parsed(t, "concurrent:2"), make(chan *Call, 2)
	ask(l, reserveCall("held", limit, 1, time.Hour))
	startWaiter(t, l, reserveCall("large", limit, 2, time.Hour), done)
	startWaiter(t, l, reserveCall("small", limit, 1, time.Hour), done)

	// Calls whose answer is certain do not stand in line. The repeat would wait for its own permit.
	for c, want := range map[*Call]bool{new(reserveCall("held", limit, 1, time.Hour)): true, new(reserveCall("huge", limit, 3, time.Hour)): false} {
		chunk := Chunk{Calls: []Call{*c}}
		l.Wait(&chunk, time.Hour, nil)
		if got := chunk.Calls[0]; got.Status != OK || got.Verdict.Allowed != want {
			t.Fatalf("%s got %v %+v", c.Body.Hold.Name, got.Status, got.Verdict)
		}
	}
	gone := make(chan struct{})
	close(gone)
	left := Chunk{Calls: []Call{reserveCall("left", limit, 1, time.Hour)}}
	l.Wait(&left, time.Hour, gone)
	if got := left.Calls[0].Status; got != TryAgain {
		t.Fatalf("a waiter that left before its turn got %v", got)
	}
	for _, step := range [][2]string{{"held", "large"}, {"large", "small"}} {
		ask(l, settleCall(step[0], Cancel, 0))
		if c := <-done; string(c.Body.Hold.Name) != step[1] || !c.Verdict.Allowed {
			t.Fatalf("after %s, %s got %+v", step[0], c.Body.Hold.Name, c.Verdict)
		}
	}
}

// A hold can be settled, and its name used again, between the leader's scan and its command.
func TestExpiryJudgesEachHoldAgain(t *testing.T) {
	f := newFake()
	f.version.Store(fsm.VersionBill)
	l := f.limiter(t, nil)
	ask(l, setCall(`policy.p = {on_expiry = "charge", rule = [{name = "r", limits = "log:9/1d", charge = "commit"}]}`))
	var chunk Chunk
	body := chunk.NewCheck([]byte("p"))
	body.Check.AddItem(1)
	body.Hold = Hold{Name: []byte("h"), TTL: int64(time.Minute)}
	ask(l, Call{Op: Check, Body: body})
	var calls []Call
	for cursor := uint64(0); calls == nil; {
		page := l.engine.DueHolds(cursor, testStart+int64(time.Hour))
		calls, cursor = page.Calls, page.Cursor
		if calls == nil && cursor == 0 {
			t.Fatal("the scan finds no hold")
		}
	}
	l.chargeHolds(calls)
	if l.Stats().ChargedOnExpiry != 0 || ask(l, settleCall("h", Cancel, 0)).N != 1 {
		t.Error("a live hold was charged")
	}
}
