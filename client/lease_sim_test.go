package client

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// leaseWorld runs leasing clients of the real limiter on one goroutine, in virtual time.
type leaseWorld struct {
	*rig
	rng    *rand.Rand
	timers []leaseTimer
}

type leaseTimer struct {
	at time.Duration
	fn func()
}

func newLeaseWorld(t *testing.T, seed uint64) *leaseWorld {
	return &leaseWorld{rig: newRig(t, Options{}), rng: rand.New(rand.NewPCG(seed, 0))}
}

func (w *leaseWorld) client() *Client {
	c := must(New(w.opts))
	c.now, c.sleep, c.leases.jitter = w.now, w.sleep, w.rng.Float64
	c.leases.spawn = func(fn func()) { fn() }
	c.leases.after = func(d time.Duration, fn func()) { w.timers = append(w.timers, leaseTimer{w.elapsed() + d, fn}) }
	w.t.Cleanup(func() { c.Close() })
	return c
}

func (w *leaseWorld) advance(d time.Duration) {
	for w.cluster.Advance(d); len(w.timers) > 0 && w.timers[0].at <= w.elapsed(); w.timers = w.timers[1:] {
		w.timers[0].fn()
	}
}

// afterCall observes the commands that a client sends.
type afterCall func(*redis.Cmd)

func (afterCall) DialHook(next redis.DialHook) redis.DialHook { return next }

func (afterCall) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (fn afterCall) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if cmd, ok := cmd.(*redis.Cmd); ok && err == nil {
			fn(cmd)
		}
		return err
	}
}

// Ten clients ask for 20 to 10,240 units a second, 20,460 in all.
func TestLeasesShareAHotKey(t *testing.T) {
	const seconds, step = 4, 2 * time.Millisecond
	for limit, possible := range map[string]int64{
		"10000/1s":         (seconds + 1) * 10_000,
		"fixed:10000/1s":   seconds * 10_000,
		"log:10000/1s":     seconds * 10_000,
		"sliding:10000/1s": seconds * 10_000,
		"fixed:40000/1h":   40_000,
		"fixed:21000/1s":   seconds * 20_460,
	} {
		t.Run(limit, func(t *testing.T) {
			w := newLeaseWorld(t, 1)
			var clients [10]*Client
			var asked, got, late [10]int64
			var calls, decisions, total int64
			for i := range clients {
				clients[i] = w.client()
				clients[i].nodes[0].pool.Load().AddHook(afterCall(func(*redis.Cmd) { calls++ }))
			}
			for w.elapsed() < seconds*time.Second {
				for _, i := range w.rng.Perm(len(clients)) {
					due := int64(w.elapsed()*20<<i/time.Second) - asked[i]
					n := admitted(clients[i], leased(limit), int(due))
					asked[i], got[i], decisions, total = asked[i]+due, got[i]+n, decisions+due, total+n
					if w.elapsed() > time.Second {
						late[i] += n
					}
					w.advance(step / 10)
				}
			}
			t.Logf("%.1f%% used, %d decisions per call, admitted %v, after the first second %v", 100*float64(total)/float64(possible), decisions/calls, got, late)
			if total > possible || total < possible*95/100 || decisions < 100*calls {
				t.Errorf("%d of %d units used; %d decisions took %d calls", total, possible, decisions, calls)
			}
			for i := range clients {
				if share := min(asked[i], possible/10); late[i] < share/5 {
					t.Errorf("client %d got %d units after the first second; its share of the run is %d", i, late[i], share)
				}
			}
		})
	}
}

// Use within an interval exceeds the limit's bound by at most what is outstanding at its start.
// The test keeps its own account of that, from the replies on the wire.
func TestLeasesKeepTheBound(t *testing.T) {
	bucket := func(from, to time.Duration) int64 { return 400 + int64((to-from)/time.Millisecond) }
	windows := func(from, to time.Duration) int64 { return 1000 * int64(to/time.Second-from/time.Second+1) }
	for seed, c := range []struct {
		limit string
		bound func(from, to time.Duration) int64
	}{
		{"1000/1s,burst=400", bucket}, {"fixed:1000/1s", windows}, {"sliding:1000/1s", windows},
		{"log:1000/1s", func(from, to time.Duration) int64 { return windows(0, to-from) }},
		{"log:5000/1h", func(_, _ time.Duration) int64 { return 5000 }},
	} {
		t.Run(c.limit, func(t *testing.T) {
			steps := runLeases(newLeaseWorld(t, uint64(seed)), leased(c.limit))
			for i, first := range steps {
				if c.limit == "fixed:1000/1s" {
					first.outstanding = 0
				}
				used := int64(0)
				for _, last := range steps[i:] {
					if used += last.used; used > c.bound(first.from, last.to)+first.outstanding {
						t.Fatalf("%d units used from %v to %v, with %d outstanding", used, first.from, last.to, first.outstanding)
					}
				}
				if i == 0 && used < 4000 {
					t.Errorf("only %d units were used", used)
				}
			}
		})
	}
}

type leaseStep struct {
	from, to          time.Duration
	outstanding, used int64
}

// runLeases has three clients make random calls, with slow and lost replies and with crashes.
// It fails the test if one spends or returns a unit that it does not have.
func runLeases(w *leaseWorld, q Request) (steps []leaseStep) {
	var clients [3]*Client
	var accounts [3][]grant
	start := func(i int) {
		clients[i], accounts[i] = w.client(), nil
		clients[i].nodes[0].pool.Load().AddHook(afterCall(func(cmd *redis.Cmd) {
			switch args, reply := cmd.Args(), must(cmd.Int64Slice()); cmd.Name() {
			case "rl.lease":
				accounts[i] = append(accounts[i], grant{id: args[7].(string), units: reply[0], until: w.now().Add(time.Duration(reply[1]) * time.Millisecond)})
				w.cluster.Advance(time.Duration(w.rng.IntN(30)) * time.Millisecond)
			case "rl.refund":
				g := &accounts[i][slices.IndexFunc(accounts[i], func(g grant) bool { return g.id == args[5] })]
				equal(w.t, args[3].(int64), g.units)
				g.units = 0
			}
		}))
	}
	for i := range clients {
		start(i)
	}
	for range 300 {
		i, step := w.rng.IntN(len(clients)), leaseStep{from: w.elapsed()}
		for _, g := range slices.Concat(accounts[:]...) {
			if w.now().Before(g.until) {
				step.outstanding += g.units
			}
		}
		for range w.rng.IntN(1 << w.rng.IntN(8)) {
			q.Cost = 1 + w.rng.Int64N(3)
			c, before := clients[i], clients[i].LeaseStats().Allowed
			book := func() { // once, and before a fetch ahead moves the clock
				if after := c.LeaseStats().Allowed; after > before {
					before = after
					w.debit(accounts[i], q.Cost)
				}
			}
			c.leases.spawn = func(fn func()) { book(); fn() }
			step.used += q.Cost * admitted(c, q, 1)
			book()
		}
		step.to = w.elapsed()
		switch steps = append(steps, step); w.rng.IntN(50) {
		case 0:
			clients[i].close() // returns nothing
			start(i)
		case 1:
			w.lose.Store(true)
		case 2:
			w.cluster.Advance(time.Duration(w.rng.IntN(1500)) * time.Millisecond) // a stall: no timer runs
		default:
			w.advance(time.Duration(w.rng.IntN(30)) * time.Millisecond)
		}
	}
	return steps
}

func (w *leaseWorld) debit(account []grant, cost int64) {
	for i := range account {
		if g := &account[i]; w.now().Before(g.until) {
			n := min(cost, g.units)
			g.units, cost = g.units-n, cost-n
		}
	}
	if cost > 0 {
		w.t.Fatalf("at %v, %d units were spent without a valid lease", w.elapsed(), cost)
	}
}

func TestLeaseValidityCountsFromTheRequest(t *testing.T) {
	w := newLeaseWorld(t, 1)
	c := w.client()
	c.nodes[0].pool.Load().AddHook(afterCall(func(cmd *redis.Cmd) {
		if cmd.Name() == "rl.lease" {
			w.cluster.Advance(time.Second)
		}
	}))
	equal(t, admitted(c, leased("1000/1h"), 30), 30)
	equal(t, c.LeaseStats(), LeaseStats{Singles: 30, Leases: 1, Keys: 1})
}
