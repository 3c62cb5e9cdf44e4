package engine

import (
	"fmt"
	"testing"
	"testing/synctest"

	"limitd/limiter/internal/call"
)

// weightedLogs add a member for each unit of weight, as pyrate-limiter 4.1 and 4.6 do. Their
// arguments are the time, the weight and a unique name. They return the count before.
var weightedLogs = map[string]string{
	"single": `
		local bucket, now, name = KEYS[1], ARGV[1], ARGV[3]
		local count = redis.call('ZCOUNT', bucket, 0, now)
		for i = 1, tonumber(ARGV[2]) do
			redis.call('ZADD', bucket, now, name..i)
		end
		return count`,
	"batched": `
		local bucket, now, name, batch = KEYS[1], ARGV[1], ARGV[3], {}
		local count = redis.call('ZCOUNT', bucket, 0, now)
		for i = 1, tonumber(ARGV[2]) do
			batch[#batch + 1] = now
			batch[#batch + 1] = name..i
			if #batch == 2000 then
				redis.call('ZADD', bucket, unpack(batch))
				batch = {}
			end
		end
		return count`,
}

const weightedStart = 1_700_000_000_000

func addWeight(o *Offline, source string, nth, weight int) call.Reply {
	return o.command(testStart, "eval", source, 1, "k", weightedStart+nth, weight, "item:"+scattered(nth)+"00:")
}

// Virtual time leaves the budgets that are the same on every machine: steps, commands and memory.
// The suite libraries has this weight on a real clock.
func TestAWeightOf8000FitsInAScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const weight, calls = 8000, 12 // as many as a sorted set holds
		for name, source := range weightedLogs {
			o := offline(0)
			for i := range calls {
				r := addWeight(o, source, i, weight)
				if r.Type == call.ReplyError || r.Int != int64(i*weight) {
					t.Fatalf("%s, call %d: %+v", name, i, r)
				}
			}
			wantResult(t, o, fmt.Sprint("zremrangebyscore k 0 ", weightedStart+calls-2), (calls-1)*weight)
		}
	})
}

func TestATransactionHasFourTimesTheBudgetOfAScript(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const tenthOfTheBudget = "for i = 1, 100000 do end"
		for scripts, want := range map[int]call.Status{40: call.OK, 45: call.TooLarge} {
			c := call.Call{Op: call.Exec, Body: &call.Body{}}
			for range scripts {
				c.Body.Calls = append(c.Body.Calls, commandCall("eval", tenthOfTheBudget, 0))
			}
			offline(0).Do(testStart, &c)
			if c.Status != want {
				t.Errorf("%d scripts: %v, want %v", scripts, c.Status, want)
			}
		}
	})
}

func TestAScriptSeesAndUndoesItsLoops(t *testing.T) {
	const loop = "for i = 1, 500 do redis.call('sadd', 'k', 'member'..i) end "
	o := offline(0)
	for _, c := range []struct {
		then string
		want int64
	}{{"error('stop')", 0}, {"redis.call('del', 'k')", 0}, {"redis.pcall('incr', 'k') redis.call('sadd', 'k', 'last')", 501}} {
		o.command(testStart, "eval", loop+c.then, 0)
		if r := o.command(testStart, "scard", "k"); r.Int != c.want {
			t.Errorf("after %s: %+v, want %d members", c.then, r, c.want)
		}
	}
}

// Each pass reserves 2 kB for a member that is already there.
func TestALoopReturnsTheMemoryThatItHasNotUsed(t *testing.T) {
	const source = `local member = ('x'):rep(1000)
		for i = 1, 100 do redis.call('sadd', 'k', 'member'..i) end
		for i = 1, 300 do redis.call('sadd', 'k', member) redis.call('sadd', 'k', member) redis.call('ping') end
		return redis.call('set', 'large', member:rep(60))`
	if r := offline(512<<10).command(testStart, "eval", source, 0); r.Text != "OK" {
		t.Errorf("%+v", r)
	}
}

func BenchmarkWeightedLog(b *testing.B) {
	for name, source := range weightedLogs {
		for _, weight := range []int{1000, 8000} {
			b.Run(fmt.Sprint(name, "/", weight), func(b *testing.B) {
				var o *Offline
				for i := 0; b.Loop(); i++ {
					if i%12 == 0 {
						o = offline(0)
					}
					if r := addWeight(o, source, i, weight); r.Type == call.ReplyError {
						b.Fatal(r.Text)
					}
				}
			})
		}
	}
}
