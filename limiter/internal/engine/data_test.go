package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"limitd/internal/store/data"
	"limitd/internal/testutil/testenv"
	"limitd/limiter/internal/call"
)

func TestASlidingLogReplicatesOnlyItsChange(t *testing.T) {
	testenv.Large(t)
	const members, measured = 10_000, 5_000
	o, rnd, now, written := offline(0), rand.New(rand.NewPCG(1, 1)), testStart, 0
	var want []string
	for i := range members + measured {
		now += 1e6
		want = append(want, fmt.Sprintf("%016x", rnd.Uint64()))
		c := call.Call{Op: call.Exec, Body: &call.Body{Calls: []call.Call{
			commandCall("zremrangebyscore", "z", "-inf", i-members), commandCall("zadd", "z", i, want[i]), commandCall("pexpire", "z", members),
		}}}
		if o.Do(now, &c); i >= members {
			written += len(o.entry.Data)
		}
	}
	got := o.command(now, "zrange", "z", 0, -1).Items
	if !slices.EqualFunc(got, want[measured:], func(r call.Reply, s string) bool { return r.Text == s }) {
		t.Errorf("the log has %d members, or others than the last %d", len(got), members)
	}
	if t.Log(written/measured, "bytes per call"); written/measured > 16*members/50 {
		t.Error("a trim and an append wrote more than a fiftieth of the members' bytes")
	}
	o.command(now+15e9, "set", "other", 1)
	o.f.Count() // ends the sweep that is under way
	if n := o.f.Count(); n != 1 {
		t.Errorf("%d records are left after 1.5 TTLs", n)
	}
}

func TestDataAtTheBounds(t *testing.T) {
	o, large := offline(4<<20), strings.Repeat("x", data.MaxElement)
	o.r.e.cfg.MaxKey = 8
	o.r = o.r.e.NewRound()
	want := func(text string, args ...any) {
		t.Helper()
		if r := o.command(testStart, args...); !strings.HasPrefix(r.Text, text) || text == "" && r.Type == call.ReplyError {
			t.Errorf("%.20v: %.100s; want %q", args, r.Text, text)
		}
	}
	want("OK", "set", "n", 9)
	want("ERR a list element has at most", "rpush", "l", large+"x")
	want("ERR a member has at most", "zadd", "z", 1, large)
	want("ERR key is too long", "eval", "redis.call('get','123456789')", 0)
	for range 64 {
		o.command(testStart, "rpush", "l", large)
	}
	want("OOM the leader is at limits.max_memory", "rpush", "l", large)
	want("OOM the leader is at limits.max_memory", "set", "n", large)
	want("ERR the replies", "lrange", "l", 0, -1)
	o.r.e.bounds.MaxMemory = 1
	want("", "eval", "return redis.call('incr','n')", 0)
	want("OK", "ltrim", "l", 0, 0)
	o.r.e.cfg.NoScripts, o.r.e.bounds.MaxMemory = true, 0
	want(errScriptsOff.Text, "eval", "return 1", 0)
	want("ERR a hash, list or sorted set has at most", append([]any{"rpush", "l"}, slices.Repeat([]any{1}, data.MaxLength)...)...)
}

func TestStoredDataLayout(t *testing.T) {
	o := offline(0)
	for want, args := range map[string][]any{
		"\x02v": {"set", "s", "v"},
		"\x03\x0a\x02\x00\x00\x00\x00\x02" + "\x01f\x02\x01v":                                                                            {"hset", "h", "f", "v"},
		"\x05\x16\x02\x00\x00\x00\x00\x00" + "\x08\x80\x00\x00\x00\x00\x00\x00\x01\x01v":                                                 {"rpush", "l", "v"},
		"\x04\x30\x04\x00\x00\x00\x00\x00" + "\x02mv\x08\xc0\x00\x00\x00\x00\x00\x00\x00" + "\x0as\xc0\x00\x00\x00\x00\x00\x00\x00v\x00": {"zadd", "z", 2, "v"},
	} {
		o.command(testStart, args...)
		head, _, _ := o.r.tx.Get(o.r.tx.Key(0, fmt.Append(nil, args[1])), []byte{230})
		if got := slices.Delete(bytes.Clone(head), 1, 9); string(got) != want {
			t.Errorf("%v: %q", args, got)
		}
	}
}
