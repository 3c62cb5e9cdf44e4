package pool

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/proxy/timers"
)

type conn struct{ closed, silent atomic.Bool }

func (c *conn) Close()     { c.closed.Store(true) }
func (c *conn) Open() bool { return !c.closed.Load() }

const (
	handshake = 100 * time.Millisecond
	tidyEvery = 5 * time.Second
	warmUp    = timers.Spare + 4*handshake // for the two warm connections, and the pause after each
)

var errRefused = errors.New("refused")

func (c *conn) Ping() error {
	if c.silent.Load() {
		time.Sleep(5 * time.Second)
	}
	if c.silent.Load() {
		return ErrSilent
	}
	return nil
}

type rig struct {
	*Pool[*conn]
	t               *testing.T
	stats           Stats
	dials, refusals atomic.Int64
	refuse          atomic.Bool
}

// withPool runs a test in virtual time, on a pool with two warm connections and at most five.
func withPool(t *testing.T, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t}
		r.Pool = New(t.Context(), Config[*conn]{Dialers: 1, Warm: func() int { return 2 }, PingTimeout: handshake, Max: 5, MaxWait: time.Minute, Stats: &r.stats, Dial: func() (*conn, error) {
			if r.refuse.Load() {
				r.refusals.Add(1)
				return nil, errRefused
			}
			r.dials.Add(1)
			time.Sleep(handshake)
			return new(conn), nil
		}})
		t.Cleanup(func() { r.want(time.Second, 0, r.dials.Load()) })
		go func() {
			for t.Context().Err() == nil {
				osutil.Sleep(t.Context(), tidyEvery)
				r.Tidy()
			}
		}()
		r.Resume()
		r.want(warmUp, 2, 2)
		for _, c := range []*conn{r.get(time.Second, nil), r.get(time.Second, nil)} {
			r.Put(c) // so that neither needs a ping
		}
		test(r)
	})
}

func (r *rig) want(after time.Duration, connections, dials int64) {
	r.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if c, d := r.stats.Connections.Load(), r.dials.Load(); c != connections || d != dials {
		r.t.Errorf("%d connections after %d dials, want %d after %d", c, d, connections, dials)
	}
}

func (r *rig) get(within time.Duration, want error) *conn {
	r.t.Helper()
	c, err := r.Get(time.Now().Add(within))
	if err != want {
		r.t.Errorf("Get: %v, want %v", err, want)
	}
	return c
}

func TestBurstGrowsThePoolSlowlyAndForAMinute(t *testing.T) {
	withPool(t, func(r *rig) {
		for range 20 {
			go func() {
				c := r.get(time.Minute, nil)
				time.Sleep(time.Second)
				r.Put(c)
			}()
		}
		r.want(handshake*3/2, 3, 3)
		r.want(handshake, 3, 4)
		r.want(timers.Idle-time.Second, 5, 5)
		r.want(3*tidyEvery, 2, 5)
	})
}

// When a node returns, each proxy needs one connection to it at once, and its spare ones at different times.
func TestSpareConnectionsOfAFleetAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const proxies, warm = 100, 4
		var stats Stats
		for range proxies {
			dial := func() (*conn, error) { return new(conn), nil }
			New(t.Context(), Config[*conn]{Dial: dial, Dialers: 1, Warm: func() int { return warm }, Max: 2 * warm, Stats: &stats}).Resume()
		}
		synctest.Wait()
		open := stats.Connections.Load()
		if open != proxies {
			t.Errorf("%d connections at once, want %d", open, proxies)
		}
		const step = timers.Spare / 20
		for range (warm - 1) * timers.Spare / step {
			time.Sleep(step)
			before := open
			if open = stats.Connections.Load(); open-before > proxies/2 {
				t.Errorf("%d handshakes within %v", open-before, step)
			}
		}
		if open != proxies*warm {
			t.Errorf("%d connections in the end, want %d", open, proxies*warm)
		}
	})
}

func TestDeadlineCancelsNoHandshake(t *testing.T) {
	withPool(t, func(r *rig) {
		r.get(0, nil)
		r.get(0, nil)
		r.get(handshake/2, ErrTimeout)
		r.want(handshake, 3, 3)
		r.get(0, nil)
	})
}

func TestEarliestDeadlineIsServedFirst(t *testing.T) {
	withPool(t, func(r *rig) {
		r.refuse.Store(true)
		r.get(0, nil)
		only := r.get(0, nil)
		var served atomic.Int64
		var borrowers sync.WaitGroup
		for _, want := range []int64{3, 1, 4, 2} {
			borrowers.Go(func() {
				defer r.Put(r.get(time.Duration(want)*time.Hour, nil))
				if got := served.Add(1); got != want {
					r.t.Errorf("the borrower with deadline %d was served in place %d", want, got)
				}
			})
			synctest.Wait()
		}
		r.Put(only)
		borrowers.Wait()
	})
}

func TestWaitIsBounded(t *testing.T) {
	withPool(t, func(r *rig) {
		for range r.cfg.Max {
			r.get(time.Second, nil)
		}
		began := time.Now()
		r.get(time.Hour, ErrTimeout)
		if waited := time.Since(began); waited != r.cfg.MaxWait {
			r.t.Errorf("waited for %v, want %v", waited, r.cfg.MaxWait)
		}
	})
}

func TestSuspendClosesOnlyBusyConnections(t *testing.T) {
	withPool(t, func(r *rig) {
		busy := r.get(0, nil)
		r.Suspend()
		r.Put(busy)
		r.get(time.Second, ErrSuspended)
		r.want(time.Hour, 1, 2)
		r.Resume()
		if busy.Open() || !r.get(time.Second, nil).Open() {
			r.t.Error("the wrong connection was closed")
		}
		r.want(warmUp, 2, 3)
	})
}

func TestFailedDialFailsOnlyThoseWhoCannotBeServed(t *testing.T) {
	withPool(t, func(r *rig) {
		r.refuse.Store(true)
		first, second := r.get(0, nil), r.get(0, nil)
		time.AfterFunc(time.Second, func() { r.Put(first) })
		r.Discard(r.get(time.Minute, nil))
		r.Put(second)
		second.Close()
		time.Sleep(timers.CheckAfter)
		r.get(time.Minute, errRefused)
		r.refuse.Store(false)
		r.want(tidyEvery+warmUp, 2, 4)
	})
}

func TestDroppedConnectionsCostOnePing(t *testing.T) {
	for _, makeStale := range []func(*rig){
		func(*rig) { time.Sleep(timers.PingAfter) },
		func(r *rig) { r.Suspend(); r.Resume() },
	} {
		withPool(t, func(r *rig) {
			for _, c := range []*conn{r.get(0, nil), r.get(0, nil)} {
				c.silent.Store(true)
				r.Put(c)
			}
			r.Put(r.get(0, nil)) // one that has just answered gets no ping
			makeStale(r)
			r.get(time.Second, ErrSilent)
			r.NodeAnswered(time.Now())
			r.get(time.Second, nil)
			r.want(time.Minute, 2, 4)
		})
	}
}

func TestLateAnswerSavesAHandshake(t *testing.T) {
	withPool(t, func(r *rig) {
		r.get(0, nil)
		slow := r.get(0, nil)
		slow.silent.Store(true)
		r.Put(slow)
		time.Sleep(timers.PingAfter)
		r.get(time.Second, ErrSilent)
		slow.silent.Store(false)
		r.get(time.Minute, nil)
		r.want(time.Minute, 2, 2)
	})
}

func TestNodeThatStoppedUnnoticedGetsNoDial(t *testing.T) {
	withPool(t, func(r *rig) {
		for _, c := range []*conn{r.get(0, nil), r.get(0, nil)} {
			r.Put(c)
			c.Close()
		}
		time.Sleep(timers.PingAfter)
		r.get(time.Second, ErrClosed)
		r.want(time.Second, 0, 2)
		r.get(time.Second, nil)
		r.want(warmUp, 2, 4)
	})
}

func TestRefusedDialsBackOff(t *testing.T) {
	withPool(t, func(r *rig) {
		r.refuse.Store(true)
		r.get(0, nil)
		r.get(0, nil)
		r.get(time.Minute, ErrTimeout)
		if n := r.refusals.Load(); n < 60 || n > 84 {
			t.Errorf("%d dials in a minute, want about one a second", n)
		}
	})
}

func TestParkedConnectionOutlastsASuspension(t *testing.T) {
	withPool(t, func(r *rig) {
		c := r.get(0, nil)
		r.Park(c)
		r.Suspend()
		if r.Unpark(c) {
			r.t.Error("it can be used while the pool is suspended")
		}
		r.Resume()
		if !r.Unpark(c) || !c.Open() {
			r.t.Error("it cannot be used afterwards")
		}
		r.Suspend()
		r.want(0, 1, 2)
	})
}

func TestWaiterLeavesWithTheLastConnectionOfAStoppingNode(t *testing.T) {
	withPool(t, func(r *rig) {
		first, last := r.get(0, nil), r.get(0, nil)
		r.refuse.Store(true)
		r.Discard(first)
		const closedAfter = handshake + time.Millisecond
		time.AfterFunc(closedAfter, func() { r.Discard(last) })
		began := time.Now()
		r.get(time.Minute, errRefused)
		if waited := time.Since(began); waited != closedAfter {
			t.Errorf("it has waited for %v, want %v", waited, closedAfter)
		}
	})
}
