package limiter

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
	"time"

	"limitd/fsm"
)

// Whenever entries are proposed and applied, each answer is that of a limiter that commits
// every call before the next.
func TestAsyncAnswersAreExact(t *testing.T) {
	limits := []string{"gcra:900/s", "token:900/s", "leaky:900/s,queue=600", "fixed:700/s", "sliding:700/s", "log:700/s", "log:3/s"}
	const script = `redis.call('rpush', KEYS[1], ARGV[1]) redis.call('ltrim', KEYS[1], -150, -1) redis.call('pexpire', KEYS[1], 700)
		return {redis.call('lrange', KEYS[1], 0, 2), redis.call('rl.take', 'k0', 'log:700/s')[3], #redis.call('keys', '*')}`
	var stacked, waited, denied int
	for seed := range uint64(12) {
		inBubble(t, func(c *Config) { c.MaxAsyncLag = time.Hour }, func(t *testing.T, g *gatedCluster) {
			model, picks := NewOffline(DefaultConfig()), rand.New(rand.NewPCG(seed, 1))
			draw := func(rnd *rand.Rand) Call {
				key, n := fmt.Sprint("k", rnd.IntN(2)), rnd.IntN(400)
				c := g.take(key, limits[rnd.IntN(len(limits))], []int64{1, 1, 1, 2, 0, -1, 300}[rnd.IntN(7)])
				switch rnd.IntN(16) {
				case 0:
					c.ID, c.Cost = fmt.Append(nil, n%20), 1
				case 1:
					c = Call{Op: TakeAll, Parts: []Part{{Key: c.Key, Limit: c.Limit, Cost: 1}, {Key: []byte("all"), Limit: c.Limit, Cost: 1}}}
				case 2, 3:
					c = commandCall(CommandEval, script, 1, "list", strings.Repeat("x", n))
				case 4:
					c = commandCall("zadd", "set", n, strings.Repeat("m", n))
				case 5:
					c = commandCall([]string{"zcard", "zpopmin"}[n%2], "set")
				case 6:
					c = commandCall("pexpire", "set", 300+n)
				case 7:
					c = commandCall("incr", "n")
				case 8:
					c = Call{Op: []Op{TTL, Exists, List, TTL, Exists, List, Reset}[rnd.IntN(7)], Key: []byte([]string{key, "n", "list"}[n%3])}
				}
				c.Async = rnd.IntN(12) > 0
				return c
			}
			for step := range uint64(600) {
				switch apply := g.inFlight.Load(); picks.IntN(12) {
				case 0, 1:
					g.flush()
				case 2:
					g.end(fsm.Applied)
				case 3:
					if apply != nil {
						(*apply)() // the table changes before the limiter learns the outcome
					}
				case 4, 5:
					g.clock.Add(picks.Int64N(int64([]time.Duration{time.Millisecond, 50 * time.Millisecond, time.Second}[picks.IntN(3)])))
				}
				want, inFlight := draw(rand.New(rand.NewPCG(seed, step))), g.inFlight.Load() != nil
				got, early := g.do(draw(rand.New(rand.NewPCG(seed, step))))
				model.Do(g.clock.Load(), &want)
				if !want.Async && want.Decides() && !want.Verdict.Allowed && early {
					got.Verdict, got.N, got.Parts = want.Verdict, want.N, want.Parts // from committed state, which has more left
				}
				if a, b := answerOf(&got), answerOf(&want); !reflect.DeepEqual(a, b) {
					t.Fatalf("seed %d, step %d, op %d:\n got %+v\nwant %+v", seed, step, want.Op, a, b)
				}
				stacked += int(oneIf(early && inFlight && got.MayHaveChanged()))
				waited += int(oneIf(!early && got.Async))
				denied += int(oneIf(got.Decides() && !got.Verdict.Allowed))
			}
		})
	}
	if stacked < 500 || waited < 100 || denied < 100 {
		t.Errorf("%d writes were answered above an entry in flight, %d calls waited and %d were denied", stacked, waited, denied)
	}
}

func answerOf(c *Call) []any {
	all := []any{c.Status, c.Verdict, c.N, c.Repeated}
	for _, p := range c.Parts {
		all = append(all, p.Verdict, p.N)
	}
	if c.Op == Command {
		all = append(all, fmt.Sprint(c.Body.Reply))
	}
	return all
}

func TestAsyncAmountIsBounded(t *testing.T) {
	for _, limit := range []string{"gcra:500/h", "token:500/h", "leaky:1/h,queue=499", "fixed:500/h", "sliding:500/h", "log:500/h"} {
		inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
			g.expect("one call of any size", true, g.take("large", limit, 400))
			g.expect("2 of 5 units", true, g.take("k", limit, 2))
			g.flush()
			g.expect("5 of 5 units, in two rounds", true, g.take("k", limit, 3))
			g.expect("another key", true, g.take("other", limit, 5))
			if c := g.expect("6 of 5 units", false, g.take("k", limit, 1)); c.Verdict.Remaining != 494 {
				t.Errorf("%s: %d left", limit, c.Verdict.Remaining)
			}
			g.expect("after the commit", true, g.take("k", limit, 5))
			g.expect("in a script", false, asyncCommand(CommandEval, "return redis.call('rl.take', 'k', ARGV[1])", 0, limit))
			if s := g.l.Stats().Async; s.Calls != 5 || s.WaitedForAmount != 2 || s.Waited() != 2 {
				t.Errorf("%s: %+v", limit, s)
			}
		})
	}
}

func TestRetryDoesNotPassTheBound(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		g.expect("first", true, g.take("k", "10/h", 1))
		g.flush()
		second := g.take("k", "10/h", 1)
		second.ID = []byte("id")
		answers, retried := g.send(second), g.send(second)
		if len(answers)+len(retried) > 0 {
			t.Fatal("a call over the bound, or its retry, was answered early")
		}
		g.drain()
		if a, b := (<-answers)[0], (<-retried)[0]; a.Verdict.Remaining != 8 || b.Verdict != a.Verdict || !b.Repeated {
			t.Errorf("%+v, then %+v", a.Verdict, b.Verdict)
		}
	})
}

func TestAsyncTimeIsBounded(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		g.expect("first", true, asyncCommand("incr", "n"))
		g.flush()
		g.clock.Add(int64(100*time.Millisecond) - 1)
		g.expect("within the lag", true, asyncCommand("incr", "n"))
		g.clock.Add(1)
		if lag := g.l.Stats().Async.Lag; lag != 100*time.Millisecond {
			t.Errorf("lag %v", lag)
		}
		g.expect("at the lag", false, asyncCommand("incr", "n"))
		g.exclusive.Store(false)
		if c := g.expect("without the lease", false, asyncCommand("incr", "n")); c.Body.Reply.Int != 4 {
			t.Errorf("counted to %d", c.Body.Reply.Int)
		}
		if s := g.l.Stats().Async; s != (AsyncStats{Calls: 2, WaitedForLag: 1, WaitedForLease: 1}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestCallAtABoundMeetsItsDeadline(t *testing.T) {
	inBubble(t, func(c *Config) { c.RequestTimeout = time.Second }, func(t *testing.T, g *gatedCluster) {
		g.expect("first", true, g.take("k", "10/h", 1))
		g.flush()
		if c := (<-g.send(g.take("k", "10/h", 1)))[0]; c.Status != InDoubt {
			t.Errorf("status %v while the entry below hangs", c.Status)
		}
	})
}

func TestWhatStaysSynchronous(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		rule := func(policy, settings, more string) string {
			return fmt.Sprintf("[policy.%s]\n%s\n[[policy.%[1]s.rule]]\nname = 'r'\nlimits = '9000/h'\n%[3]s\n", policy, settings, more)
		}
		g.apply(rule("fast", "durability = 'async'", "") + rule("safe", "durability = 'sync'", "") + rule("plain", "", "") +
			rule("money", "durability = 'async'", "budget = 'b'"))
		held, lease, reset := checkOf("fast", true), g.take("k", "9000/h", 1), Call{Op: Reset, Key: []byte("k"), Async: true}
		held.Body.Hold = Hold{Name: []byte("h"), TTL: 1e9}
		lease.Op, lease.Body = Lease, &Body{Lease: LeaseTerms{Max: 5, TTL: 1e9}}
		exec := func(calls ...Call) Call { return Call{Op: Exec, Async: true, Body: &Body{Calls: calls}} }
		for _, x := range []struct {
			what  string
			early bool
			calls []Call
		}{
			{"an async policy for a sync user", true, []Call{checkOf("fast", false)}},
			{"a sync policy for an async user", false, []Call{checkOf("safe", true)}},
			{"an async user", true, []Call{checkOf("plain", true)}},
			{"a sync user", false, []Call{checkOf("plain", false)}},
			{"a budget", false, []Call{checkOf("money", true)}},
			{"a hold", false, []Call{held}},
			{"a lease", false, []Call{lease}},
			{"a refund", false, []Call{g.take("k", "9000/h", -1)}},
			{"a reset", false, []Call{reset}},
			{"a reset that finds nothing", false, []Call{{Op: Reset, Key: []byte("absent"), Async: true}}},
			{"SET over a limit", false, []Call{asyncCommand("set", "k", 1)}},
			{"deleting data", true, []Call{reset}},
			{"a reset in a script", false, []Call{asyncCommand(CommandEval, "return redis.call('del', 'k')", 0)}},
			{"a refund in a script", false, []Call{asyncCommand(CommandEval, "redis.call('cl.throttle', 'c', 500, 1, 60) return redis.call('cl.throttle', 'c', 500, 1, 60, -1)", 0)}},
			{"SCRIPT LOAD", false, []Call{asyncCommand(CommandScriptLoad, "return 1")}},
			{"a transaction", true, []Call{exec(commandCall("incr", "n"), checkOf("plain", false))}},
			{"a transaction with a sync policy", false, []Call{exec(commandCall("incr", "n"), checkOf("safe", false))}},
			{"a pipeline with a sync policy", false, []Call{checkOf("safe", true), asyncCommand("incr", "n")}},
			{"a flush", false, []Call{{Op: FlushAll, Async: true}}},
		} {
			g.do(g.take("k", "9000/h", 2))
			g.expect(x.what, x.early, x.calls...)
			g.drain()
		}
	})
}

func TestMixedVersionsStaySynchronous(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		g.version.Store(fsm.VersionAsync - 1)
		g.expect("a charge", false, g.take("k", "9000/h", 1))
		c := commandCall(CommandPolicySet, "[policy.p]\ndurability = 'async'\nrule = []", "test", "")
		if err := g.l.CheckProposal(&c); err != nil {
			t.Fatal(err)
		}
		if c, _ = g.do(c); c.Status != NeedsUpgrade {
			t.Errorf("a document that older members cannot read got status %v", c.Status)
		}
	})
}

func TestSynchronousRepliesRevealNothingUncommitted(t *testing.T) {
	for _, cost := range []int64{0, 1} {
		inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
			g.expect("the only unit", true, g.take("k", "1/h", 1))
			if c := g.expect("an async denial", true, g.take("k", "1/h", 1)); c.Verdict.Allowed {
				t.Error("admitted twice")
			}
			if c := g.expect("a sync read or denial", false, synchronous(g.take("k", "1/h", cost))); c.Verdict.Remaining != 0 {
				t.Errorf("it missed the charge: %+v", c.Verdict)
			}
		})
	}
}

// An early read can see a charge that waits for its commit. A later read must not miss it.
func TestReadsDoNotGoBackAfterAnEarlyRead(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		charge, peek := g.take("k", "10/h", 1), g.take("k", "10/h", 0)
		g.expect("the first charge", true, charge)
		g.flush()
		g.send(charge) // over the amount, in the round above
		first := g.expect("a read", true, peek)
		g.end(fsm.Applied)
		if second, _ := g.do(synchronous(peek)); first.Verdict.Remaining != 8 || second.Verdict.Remaining != 8 {
			t.Errorf("%d units remain, and then %d; want 8", first.Verdict.Remaining, second.Verdict.Remaining)
		}
	})
}

func TestFailedEntryLosesASuffix(t *testing.T) {
	for _, outcome := range []fsm.Outcome{fsm.Void, fsm.Refused, fsm.Unknown} {
		inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
			charge := func(id string) Call {
				c := g.take("k", "900/h", 1)
				c.ID = []byte(id)
				return c
			}
			g.expect("kept", true, charge("a"))
			if !g.confirm() {
				t.Error("a committed write was not confirmed")
			}
			g.expect("in flight", true, charge("b"))
			g.flush()
			g.expect("above it", true, charge("c"))
			waiting := g.send(g.take("k", "900/h", 100))
			g.end(outcome)
			g.drain()
			if c := (<-waiting)[0]; c.Status != OK || c.Verdict.Remaining != 799 {
				t.Errorf("%v: the call that waited got %v, %+v", outcome, c.Status, c.Verdict)
			}
			for id, want := range map[string]bool{"a": true, "b": false, "c": false} {
				if c, _ := g.do(charge(id)); c.Repeated != want {
					t.Errorf("%v: ID %s is remembered: %v", outcome, id, c.Repeated)
				}
			}
			if first, second := g.confirm(), g.confirm(); first || !second {
				t.Errorf("%v: confirmed: %v, then %v", outcome, first, second)
			}
			if s := g.l.Stats().Async; s.Lost != 2 || s.Lag != 0 || !strings.Contains(g.log.String(), `may have been lost" calls=2`) {
				t.Errorf("%v: %+v, log %q", outcome, s, g.log.String())
			}
		})
	}
}

func TestConfirmFindsAnEntryWhoseOutcomeWasUnknown(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		g.expect("a write", true, asyncCommand("incr", "n"))
		g.flush()
		if g.l.Confirm(&g.receipts, time.Second) {
			t.Error("confirmed while its entry is in flight")
		}
		(*g.inFlight.Load())()
		if g.end(fsm.Unknown); !g.confirm() {
			t.Error("not confirmed, although its entry took effect")
		}
	})
}

func TestAWriteInDoubtIsNotConfirmed(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		answers := g.sendFor(&g.receipts, []Call{commandCall("incr", "n")})
		g.end(fsm.Unknown)
		if status := (<-answers)[0].Status; status != InDoubt || g.confirm() || !g.confirm() {
			t.Errorf("got %v, and its possible loss was not reported once", status)
		}
	})
}

func TestStoppingCommitsEarlyAnswers(t *testing.T) {
	for _, transfer := range []bool{false, true} {
		inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
			g.expect("in flight", true, g.take("a", "900/h", 1))
			g.flush()
			g.expect("above it", true, g.take("b", "900/h", 1))
			l := g.l
			if transfer {
				g.leading.Store(false)
				g.drain()
			} else {
				g.close()
			}
			if !g.turn.TryLock() || l.Size(0) != 2 || l.Stats().Async.Lost != 0 {
				t.Errorf("transfer %v: the turn is kept, or only %d keys are stored", transfer, l.Size(0))
			}
		})
	}
}

func TestQuotasCountTheRoundBelow(t *testing.T) {
	inBubble(t, func(c *Config) { c.MaxIDs = 2 }, func(t *testing.T, g *gatedCluster) {
		for i, want := range []Status{OK, OK, IDsFull} {
			c := g.take("k", "900/h", 1)
			c.ID = fmt.Append(nil, i)
			if c, _ = g.do(c); c.Status != want {
				t.Errorf("ID %d: %v", i, c.Status)
			}
			g.flush()
		}
	})
}

// Asynchronous callers must not fill every round before the queue gets a turn.
func TestFullRoundsLeaveRoomForSynchronousCalls(t *testing.T) {
	inBubble(t, nil, func(t *testing.T, g *gatedCluster) {
		g.expect("first", true, asyncCommand("incr", "n"))
		g.flush()
		answers := g.send(synchronous(g.take("k", "10/h", 1)))
		for i := range 8 {
			g.send(asyncCommand("set", i, strings.Repeat("x", 60_000)))
		}
		g.end(fsm.Applied)
		if g.end(fsm.Applied); len(answers) == 0 {
			t.Error("the synchronous call was not in the next entry")
		}
		g.drain()
	})
}
