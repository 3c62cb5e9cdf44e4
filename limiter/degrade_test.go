package limiter

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
)

func degradable(onError string) Call {
	return setCall(fmt.Sprintf(`policy.p = {on_error=%q, rule=[{name="r", by="u", limits="log:3/1h", block="1m", max_cost=2}]}`, onError))
}

func TestDegradedChecksHonourWhatTheNodeKnows(t *testing.T) {
	for _, onError := range []string{"open", "local"} {
		for _, fault := range []string{"no quorum", "low disk", "full memory", "loading", "full queue"} {
			t.Run(onError+"/"+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f := newFake()
					healthy := f.limiter(t, nil)
					ask(healthy, degradable(onError))
					ask(healthy, commandCall(CommandOverride, "p", "r", "1h", "0/1d", "u=banned"))
					for range 3 {
						ask(healthy, checkCall(1, "u=blocked"))
					}
					l := f.limiter(t, func(c *Config) {
						switch fault {
						case "no quorum":
							f.leading.Store(false)
							f.touch.Store(false)
						case "low disk":
							c.DiskLow = func() bool { return true }
						case "full memory":
							c.MaxMemory = 1
						case "loading":
							c.Loading = func() bool { return true }
						case "full queue":
							c.MaxQueue = 0
						}
					})
					id := 0
					expect := func(cost int64, attrs string, allowed bool, reason policy.Reason) {
						t.Helper()
						c := checkCall(cost, attrs)
						id++
						c.ID = fmt.Append(nil, id)
						c = ask(l, c)
						if k := c.Body.Check; c.Status != OK || c.Verdict.Allowed != allowed || k.Reason != reason {
							t.Errorf("%s at cost %d: %v, %+v", attrs, cost, c.Status, k.Result)
						}
					}
					expect(1, "u=new", true, policy.Degraded)
					expect(3, "u=costly", false, policy.Rate)
					expect(1, "u=banned", false, policy.Rate)
					expect(1, "u=blocked", false, policy.Blocked)
					if fault == "no quorum" {
						time.Sleep(time.Minute) // the block ends, but the limit is still used up
						expect(1, "u=blocked", onError == "open", policy.Degraded)
						time.Sleep(time.Hour)
						expect(1, "u=blocked", true, policy.Degraded)
					}
				})
			})
		}
	}
}

func TestADegradedAdmissionLeavesNoHold(t *testing.T) {
	reserve := func(name string) Call {
		c := checkCall(1, "u=a")
		c.Body.Hold, c.Owner = Hold{Name: []byte(name), TTL: int64(time.Hour)}, 5
		return c
	}
	for _, fate := range []string{"committed", "still in transit", "refused for another call's name"} {
		t.Run(fate, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, g := newFake(), newFake()
				leader := f.limiter(t, nil)
				ask(leader, setCall(`policy.p = {on_error="open", rule=[{name="r", by="u", limits="concurrent:1"}]}`))
				if fate == "refused for another call's name" {
					other := reserve("h")
					other.Body.Check.Items[0].Cost = 2
					ask(leader, other)
				}
				var down atomic.Bool
				g.f, g.forward = f.f, func(payload []byte, d time.Duration) ([]byte, fsm.Outcome) {
					if down.Load() {
						return nil, fsm.Unknown
					}
					replies := make(chan []byte, 1)
					leader.Serve(payload, d, func(b []byte) { replies <- b })
					return <-replies, fsm.Applied
				}
				g.leading.Store(false)
				down.Store(true)
				if c := ask(g.limiter(t, nil), reserve("h")); !c.Verdict.Allowed || c.Body.Check.Reason != policy.Degraded {
					t.Fatalf("%v, %+v", c.Status, c.Body.Check.Result)
				}
				if fate == "committed" {
					ask(leader, reserve("h"))
				}
				time.Sleep(10 * time.Second)
				down.Store(false)
				time.Sleep(time.Second)
				if fate == "still in transit" {
					ask(leader, reserve("h"))
				}
				if c, want := ask(leader, reserve("next")), fate != "refused for another call's name"; c.Status != OK || c.Verdict.Allowed != want {
					t.Errorf("the next caller: %v, allowed %v", c.Status, c.Verdict.Allowed)
				}
			})
		})
	}
}

func TestNoRoomForAnIDDoesNotSwitchTheLimitOff(t *testing.T) {
	for name, full := range map[string]func(*Config){"memory": func(c *Config) { c.MaxMemory = 1 }, "IDs": func(c *Config) { c.MaxIDs = 0 }} {
		for _, charge := range []string{"now", "always"} {
			f := newFake()
			f.version.Store(fsm.VersionAlways)
			healthy := f.limiter(t, nil)
			ask(healthy, setCall(fmt.Sprintf(`policy.p = {on_error="open", rule=[{name="r", by="u", limits="fixed:3/1d", charge=%q}]}`, charge)))
			ask(healthy, checkCall(1, "u=a"))
			l := f.limiter(t, full)
			for i := range 5 {
				c := ask(l, withID(checkCall(1, "u=a"), fmt.Sprint(i)))
				if c.Status != OK || c.Verdict.Allowed != (i < 2) {
					t.Errorf("no %s, charge %s, call %d: %v, %+v", name, charge, i, c.Status, c.Body.Check.Result)
				}
			}
		}
	}
}

func TestDegradedUnitsOfARuleWithKeepAreUnrecorded(t *testing.T) {
	// The calls cost 30, 300 twice under one ID, 2,000 (above the limit) and 600. Only local remembers IDs.
	for _, c := range []struct {
		onError, keys string
		want          uint64
	}{
		{"closed", `keep = "9d"`, 0},
		{"open", `notify = [80]`, 0},
		{"open", `keep = "9d"`, 30 + 300 + 300 + 600},
		{"open", `keep = "9d", mode = "shadow"`, 30 + 300 + 300 + 2000 + 600},
		{"local", `keep = "9d"`, 30 + 300}, // a node has a third of the limit
		{"local", `keep = "9d", charge = "always", max_cost = 700`, 30 + 300 + 700 + 600},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake()
			f.version.Store(fsm.ReadsEntry)
			l := f.limiter(t, func(c *Config) { c.Voters = func() int { return 3 } })
			ask(l, setCall(fmt.Sprintf(`policy.p = {on_error=%q, rule=[{name="r", by="u", limits="fixed:1000/month", %s}]}`, c.onError, c.keys)))
			ask(l, checkCall(1, "u=a"))
			f.leading.Store(false)
			f.touch.Store(false)
			peek := checkCall(7, "u=a")
			peek.Peek = true
			ask(l, peek)
			for _, cost := range []int64{30, 300, 300, 2000, 600} {
				call := checkCall(cost, "u=a")
				call.ID = fmt.Append(nil, cost)
				ask(l, call)
			}
			if got := l.Stats().Unrecorded; got != c.want {
				t.Errorf("%s, %s: %d units are unrecorded, want %d", c.onError, c.keys, got, c.want)
			}
		})
	}
}

// A grant can be rewritten when nothing else can be stored, so the ID must decide whether it is.
func TestARetryWithoutRoomSpendsNoCreditsAgain(t *testing.T) {
	for _, onError := range []string{"closed", "open", "local"} {
		synctest.Test(t, func(t *testing.T) {
			var low atomic.Bool
			f := newFake()
			f.version.Store(fsm.VersionBill)
			l := f.limiter(t, func(c *Config) { c.DiskLow = low.Load })
			ask(l, setCall(fmt.Sprintf(`policy.p = {on_error=%q, rule=[{name="r", by="u", limits="fixed:1/1h"}]}`, onError)))
			ask(l, commandCall(CommandCreditAdd, "p", "r", 10, "", "", "", "u=a"))
			ask(l, checkCall(1, "u=a"))
			var last Call
			for _, isLow := range []bool{true, true, false} {
				low.Store(isLow)
				last = checkCall(1, "u=a")
				last.ID = []byte("once")
				last = ask(l, last)
			}
			if last.Status != OK || last.Verdict.Remaining != 9 {
				t.Errorf("on_error = %s: %v, with %d of 10 credits left", onError, last.Status, last.Verdict.Remaining)
			}
		})
	}
}
