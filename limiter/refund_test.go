package limiter

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"limitd/algo"
	"limitd/fsm"
)

// caller sends calls to a limiter as one user.
type caller struct {
	testing.TB
	c     *fakeCluster
	l     *Limiter
	owner Owner
}

func newCaller(t testing.TB, change func(*Config)) caller {
	c := newFake()
	return caller{t, c, c.limiter(t, change), 0}
}

// throughFollower returns a caller whose calls are all forwarded to the same leader.
func (u caller) throughFollower() caller {
	f, leader := newFake(), u.l
	f.leading.Store(false)
	f.touch.Store(false)
	f.version.Store(u.c.version.Load())
	f.await = func(time.Duration) bool { return true }
	f.forward = func(payload []byte, d time.Duration) ([]byte, fsm.Outcome) {
		done := make(chan []byte, 1)
		leader.Serve(payload, d, func(b []byte) { done <- b })
		return <-done, fsm.Applied
	}
	u.l = f.limiter(u.TB, nil)
	return u
}

func (u caller) as(user string) caller { u.owner = OwnerOf(user); return u }

func (u caller) sleep(d time.Duration) { u.c.clock.Add(int64(d)) }

func (u caller) call(key, limit string, cost int64, id string) Call {
	return Call{Op: Take, Key: []byte(key), Limit: expr(u, limit), Cost: cost, ID: []byte(id), Owner: u.owner}
}

// denied stands for the remaining units of a call that must be denied.
const denied = -1

// take charges, or refunds a negative cost, and checks the remaining units.
func (u caller) take(key, limit string, cost int64, id string, remaining int64) Call {
	u.Helper()
	c := ask(u.l, u.call(key, limit, cost, id))
	if v := c.Verdict; c.Status != OK || v.Allowed == (remaining == denied) || v.Allowed && v.Remaining != remaining {
		u.Fatalf("%s %s cost %d ID %q: %s, %+v; want %d remaining", key, limit, cost, id, c.Status.Error(), v, remaining)
	}
	return c
}

func (u caller) fails(c Call, want Status) {
	u.Helper()
	if got := ask(u.l, c).Status; got != want {
		u.Fatalf("got %q, want %q", got, want)
	}
}

// These hold during an upgrade too, when charges cannot be tracked yet.
func TestRefundByIDReturnsOnlyItsOwnUnits(t *testing.T) {
	for _, version := range []int32{fsm.VersionCut, fsm.VersionTxn} {
		u := newCaller(t, nil)
		u.c.version.Store(version)
		u = u.throughFollower()
		u.take("rate", "1000/1h", 990, "", 10)
		u.take("rate", "1000/1h", 10, "c", 0)
		u.take("rate", "10/1h", -10, "c", 0)
		u.take("rate", "1000/1h", 0, "", 10)

		u.take("late", "100/3s", 100, "a", 0)
		u.sleep(2750 * time.Millisecond)
		u.take("late", "100/3s", 90, "", 1)
		u.take("late", "100/3s", -100, "a", 10)

		const queue = "leaky:1/1s,queue=9"
		u.take("queue", queue, 1, "first", 9)
		u.take("queue", queue, 1, "middle", 8)
		u.take("queue", queue, 1, "last", 7)
		u.take("queue", queue, -1, "middle", 7)
		u.take("queue", queue, -1, "last", 8)
		if delay := u.take("queue", queue, 1, "", 7).Verdict.Delay; delay != 2e9 {
			t.Errorf("the freed slot is in %d ns, want 2 s", delay)
		}

		u.take("log", "log:1/1h", 1, "f", 0)
		u.take("log", "log:1/1h", -1, "f", 1)
		u.take("log", "log:1/1h", 1, "f", 0)
		u.take("log", "log:1/1h", 1, "g", denied)
	}
}

func TestManyRefundsInAnyOrder(t *testing.T) {
	for _, limit := range []string{"500/1h", "fixed:500/1h", "sliding:500/1h", "log:500/1h"} {
		u := newCaller(t, nil)
		for i := range 500 {
			u.take("k", limit, 1, fmt.Sprint(i), int64(499-i))
			u.sleep(time.Millisecond)
		}
		for n, i := range rand.New(rand.NewPCG(1, 1)).Perm(500) {
			u.take("k", limit, -1, fmt.Sprint(i), int64(n+1))
		}
	}
}

func TestPlainRefundCountsItsUnits(t *testing.T) {
	for _, limit := range []string{"10/1h", "leaky:10/1h,queue=9", "fixed:10/day", "sliding:10/1h", "log:10/1h"} {
		u := newCaller(t, nil).throughFollower()
		u.take("k", limit, 5, "", 5)
		u.sleep(time.Second)
		for _, want := range []int64{3, 2, 0} {
			c := u.call("k", limit, -3, "")
			c.CountRefund = true
			if got := ask(u.l, c).N; got != want {
				t.Errorf("%s: %d refunded, want %d", limit, got, want)
			}
		}
	}
}

func TestRetryChargesOnlyTheRefundedLimitsAgain(t *testing.T) {
	u := newCaller(t, nil)
	both := func() bool {
		return ask(u.l, Call{Op: TakeAll, ID: []byte("x"), Parts: []Part{
			{Key: []byte("a"), Limit: expr(t, "log:1/1h"), Cost: 1}, {Key: []byte("b"), Limit: expr(t, "log:5/1h"), Cost: 1},
		}}).Verdict.Allowed
	}
	both()
	u.sleep(time.Second)
	u.take("a", "log:1/1h", -1, "x", 1)
	u.take("a", "log:1/1h", 1, "other", 0)
	if both() {
		t.Fatal("the retry passed a limit that it no longer pays for")
	}
	u.take("a", "log:1/1h", -1, "other", 1)
	if !both() {
		t.Fatal("the retry was denied")
	}
	u.take("a", "log:1/1h", 0, "", 0)
	u.take("b", "log:5/1h", 0, "", 4)
	u.take("b", "log:5/1h", -1, "x", 5)
}

func TestUsedUnitsCarryOverToAnotherPlan(t *testing.T) {
	for _, a := range []string{"gcra:", "token:"} {
		u := newCaller(t, nil)
		u.take("up", a+"10/1h", 10, "", 0)
		u.take("up", a+"1000/1h", 1, "", 989)
		u.take("burst", a+"10/1d,burst=10", 1, "", 9)
		u.take("burst", a+"1000/1d,burst=10", 1, "", 8)
		u.take("huge", a+"1000000000000/1h", 1e12, "", 0)
		u.take("huge", a+"1/1h", 1, "", denied)

		u.take("long", a+"2/7000w", 2, "", 0)
		if v := u.take("long", a+"1/7000w", 0, "", denied).Verdict; v.RetryAfter != 7000*168*int64(time.Hour) {
			t.Errorf("a debt beyond the year 2262 answers %+v", v)
		}

		u.take("down", a+"1000/1h", 500, "", 500)
		u.sleep(time.Duration(u.take("down", a+"10/1h", 1, "", denied).Verdict.RetryAfter - 1))
		u.take("down", a+"10/1h", 1, "", denied)
		u.sleep(1)
		u.take("down", a+"10/1h", 1, "", 9)

		u.take("blocked", a+"10/1h", 4, "id", 6)
		if v := u.take("blocked", a+"0/1h", 1, "", denied).Verdict; v.RetryAfter != algo.Never {
			t.Errorf("a zero limit answers %+v", v)
		}
		u.take("blocked", a+"0/1h", -1, "id", 0)
		u.take("blocked", a+"10/1h", 0, "", 7)
	}
}

func TestUsersHaveTheirOwnIDs(t *testing.T) {
	u := newCaller(t, func(c *Config) { c.MaxIDs = 2 }).throughFollower()
	shop, blog := u.as("shop"), u.as("blog")
	shop.take("a", "10/1h", 1, "order-1", 9)
	blog.take("b", "10/1h", 2, "order-1", 8)
	shop.fails(shop.call("c", "10/1h", 1, "order-1"), IDTaken)

	shop.take("a", "10/1h", 1, "order-2", 8)
	shop.fails(shop.call("a", "10/1h", 1, "order-3"), IDsFull)
	u.take("c", "10/1h", 1, "order-3", 9)

	// On a shared key, one user can retry and refund the other's call.
	blog.take("a", "10/1h", 1, "order-2", 8)
	blog.fails(blog.call("a", "10/1h", 5, "order-2"), IDTaken)
	blog.take("a", "10/1h", -1, "order-2", 9)
	shop.take("a", "10/1h", -1, "order-2", 9)
	blog.take("a", "10/1h", 1, "order-2", 8)
	shop.take("a", "10/1h", 1, "order-2", 8)
	shop.take("a", "10/1h", -1, "order-2", 9)
	blog.take("b", "10/1h", -2, "order-1", 10)
}
