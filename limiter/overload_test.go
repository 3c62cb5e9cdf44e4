package limiter

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
	"limitd/limiter/internal/call"
)

// Three seconds of work arrive at once, and an entry takes 20 ms.
func TestOverloadIsRefusedAndNotLeftInDoubt(t *testing.T) {
	for _, forwarded := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			f.commit = func(apply func() uint64) (uint64, fsm.Outcome) {
				time.Sleep(20 * time.Millisecond)
				return apply(), fsm.Applied
			}
			l := f.limiter(t, func(c *Config) {
				c.RoundTime, c.RequestTimeout = ServerRoundTime, time.Second
				c.DiskLow = func() bool { time.Sleep(100 * time.Microsecond); return false }
			})
			chunks, began := make([]Chunk, 300), time.Now()
			var wg sync.WaitGroup
			for i := range chunks {
				chunk := &chunks[i]
				for range 100 {
					*chunk.Add() = commandCall("incr", "n")
				}
				wg.Go(func() {
					if forwarded {
						serveInTime(t, l, chunk.Calls)
					} else {
						l.Do(chunk)
					}
				})
			}
			wg.Wait()
			got := map[Status]int64{}
			for i := range chunks {
				for _, c := range chunks[i].Calls {
					got[c.Status]++
				}
			}
			if got[OK] == 0 || got[Busy] == 0 || got[InDoubt] > 0 || time.Since(began) >= time.Second {
				t.Errorf("forwarded: %v; after %v, the answers are %v", forwarded, time.Since(began), got)
			}
			if n := ask(l, commandCall("incr", "n")).Body.Reply.Int - 1; n != got[OK] {
				t.Errorf("forwarded: %v; %d calls were answered, and %d charged", forwarded, got[OK], n)
			}
		})
	}
}

// serveInTime has calls decided as a follower would, which waits for a second.
func serveInTime(t *testing.T, l *Limiter, calls []Call) {
	replies := make(chan []byte, 1)
	l.Serve(call.AppendRequest(nil, call.FrameVersion(fsm.ReadsEntry), calls), time.Second, func(b []byte) { replies <- b })
	if n, _, err := call.ReadReply(calls, <-replies); err != nil || n != len(calls) {
		t.Errorf("%d of %d calls were answered: %v", n, len(calls), err)
	}
}

func TestAStuckLeaderRepliesBeforeTheFollowerGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t, nil)
		g.send(g.take("first", "5/1h", 1))
		g.flush()
		calls, began := []Call{commandCall("incr", "n")}, time.Now()
		serveInTime(t, g.l, calls)
		if took := time.Since(began); calls[0].Status != TryAgain || took > 900*time.Millisecond {
			t.Errorf("got %v after %v", calls[0].Status, took)
		}
	})
}

func TestAPeersReaderDoesNotDecideExpensiveCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGated(t, func(c *Config) { c.DiskLow = func() bool { time.Sleep(100 * time.Microsecond); return false } })
		for i := range 20 { // to learn their cost, and to leave a round open
			g.send(asyncCommand("incr", fmt.Sprint(i)))
			time.Sleep(200 * time.Microsecond)
		}
		calls, began := []Call{asyncCommand("incr", "n")}, time.Now()
		if !g.l.rounds.Ahead() || g.inFlight.Load() != nil {
			t.Fatal("no round is open")
		}
		g.l.Serve(call.AppendRequest(nil, call.FrameVersion(fsm.VersionAsync), calls), time.Second, func([]byte) {})
		if took := time.Since(began); took != 0 {
			t.Errorf("the reader was held up for %v", took)
		}
	})
}
