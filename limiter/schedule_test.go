package limiter

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
	"limitd/internal/testutil/testenv"
)

// timedLimiter is for virtual time. An entry takes a millisecond to commit, and a call that
// needs room takes as long as each, because it asks whether the disk is low.
func timedLimiter(t *testing.T, maxQueue int, each time.Duration) *Limiter {
	f := newFake()
	f.commit = func(apply func() uint64) (uint64, fsm.Outcome) {
		time.Sleep(time.Millisecond)
		return apply(), fsm.Applied
	}
	return f.limiter(t, func(c *Config) {
		c.RoundTime, c.RequestTimeout, c.MaxQueue = ServerRoundTime, time.Second, maxQueue
		c.DiskLow = func() bool { time.Sleep(each); return false }
	})
}

func TestALightCallerBesideAFlood(t *testing.T) {
	testenv.Large(t)
	for name, flood := range map[string]struct {
		connections, pipeline int
		each                  time.Duration
		owner                 Owner
		distinct              bool
		p99                   time.Duration
	}{
		"a pipeline of slow calls":     {1, 150, 25 * time.Millisecond, 0, false, 2 * time.Millisecond},
		"many connections":             {60, 1, 60 * time.Millisecond, 0, false, 2 * time.Millisecond},
		"ever different scripts":       {60, 1, 40 * time.Millisecond, 0, true, 2 * time.Millisecond},
		"many moderate calls":          {200, 20, 500 * time.Microsecond, 0, false, 3 * ServerRoundTime},
		"another user's cheap calls":   {500, 1, 100 * time.Microsecond, 7, false, 3 * ServerRoundTime},
		"more than the queue can hold": {60, 150, 25 * time.Millisecond, 7, false, 2 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, end := timedLimiter(t, 4500, flood.each), time.Now().Add(3*time.Second)
				var wg sync.WaitGroup
				done := make([]int, flood.connections)
				for i := range flood.connections {
					wg.Go(func() {
						for n := 0; time.Now().Before(end); n++ {
							heavy := commandCall("incr", "n")
							if flood.distinct { // caching a script needs room
								heavy = commandCall("eval", fmt.Sprint("return ", i, "+", n), 0)
							}
							chunk, began := Chunk{}, time.Now()
							for range flood.pipeline {
								*chunk.Add() = Call{Op: Command, Owner: flood.owner, Body: &Body{Args: heavy.Body.Args}}
							}
							l.Do(&chunk)
							if took := time.Since(began); took > time.Second+flood.each+20*time.Millisecond { // deadlines are checked every 10 ms
								t.Errorf("a batch of the flood was answered after %v", took)
							}
							if chunk.Calls[0].Status == OK {
								done[i]++
							}
							time.Sleep(time.Duration(flood.pipeline) * time.Millisecond)
						}
					})
				}
				var waits []time.Duration
				for limit := parsed(t, "fixed:1000000/1h"); time.Now().Before(end); {
					began := time.Now()
					if c := ask(l, Call{Key: []byte("k"), Limit: limit, Cost: -1}); c.Status != OK { // a refund needs no room
						t.Errorf("the light caller got %v", c.Status)
						break
					}
					waits = append(waits, time.Since(began))
				}
				wg.Wait()
				slices.Sort(waits)
				if len(waits) == 0 || waits[len(waits)*99/100] > flood.p99 {
					t.Errorf("%d light calls, of which the slowest 2%% took %v", len(waits), waits[len(waits)*98/100:])
				}
				if slices.Max(done) == 0 {
					t.Error("no call of the flood was decided")
				}
			})
		})
	}
}

func TestSlowCallsDoNotPauseOnAnIdleLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := timedLimiter(t, 100, 40*time.Millisecond), time.Now()
		for range 20 {
			l.Do(&Chunk{Calls: []Call{commandCall("incr", "n"), commandCall("get", "n")}})
			ask(l, commandCall("get", "n"))
		}
		if took := time.Since(began); took != 20*41*time.Millisecond {
			t.Errorf("20 calls of 40 ms took %v", took)
		}
	})
}

func TestWaitersShareTheSlots(t *testing.T) {
	l, limit := newFake().limiter(t, nil), parsed(t, "1/1h")
	ask(l, Call{Key: []byte("k"), Limit: limit, Cost: 1})
	for range MaxWaiters - 1 {
		l.waiters.slots.Acquire(1, MaxWaiters)
	}
	answers, cancel := make(chan Call), make(chan struct{})
	wait := func(owner Owner) {
		chunk := Chunk{Calls: []Call{{Key: []byte("k"), Limit: limit, Cost: 1, Owner: owner}}}
		l.Wait(&chunk, time.Minute, cancel)
		answers <- chunk.Calls[0]
	}
	go wait(1)
	eventually(t, "all slots are taken", func() bool { return l.Stats().Waiters == MaxWaiters })
	go wait(2)
	if c := <-answers; c.Owner != 1 || c.Status != Busy {
		t.Errorf("first answered: user %d, with %v", c.Owner, c.Status)
	}
	close(cancel)
	if c := <-answers; c.Status != OK {
		t.Errorf("the other user got %v", c.Status)
	}
}

func TestAWaiterPassesOneThatIsShed(t *testing.T) {
	l := newFake().limiter(t, nil)
	ask(l, setCall(`policy.p.rule = [{name="r", shed={signal="s", from=0.5, step=0.2}}]`))
	ask(l, commandCall(CommandSignal, "s", "load=2"))
	admitted, cancel := make(chan string, 2), make(chan struct{})
	defer close(cancel)
	for i, attrs := range []string{"priority=3", "priority=2"} {
		go func() {
			chunk := Chunk{Calls: []Call{checkCall(1, attrs)}}
			if l.Wait(&chunk, time.Hour, cancel); chunk.Calls[0].Verdict.Allowed {
				admitted <- attrs
			}
		}()
		eventually(t, "it waits", func() bool { return l.Stats().Waiters == i+1 })
	}
	ask(l, commandCall(CommandSignal, "s", "load=1"))
	eventually(t, "one is admitted", func() bool { return len(admitted) > 0 })
	if got := <-admitted; got != "priority=2" {
		t.Errorf("admitted %s", got)
	}
}
