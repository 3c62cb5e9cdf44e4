package engine

import (
	"fmt"
	"strings"
	"testing"

	"limitd/internal/store/data"
	"limitd/internal/testutil/testenv"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
)

// fill makes the key k a collection of n entries. entry returns the arguments that add one.
func fill(t *testing.T, command string, n int, entry func(i int) []any) *Offline {
	t.Helper()
	o, args := offline(0), []any{command, "k"}
	for i := range n {
		args = append(args, entry(i)...)
	}
	if r := o.command(testStart, args...); r.Type == call.ReplyError {
		t.Fatal(r.Text)
	}
	return o
}

// scattered is a distinct text whose order is unrelated to i.
func scattered(i int) string { return fmt.Sprintf("%08x", uint32(i)*2654435761) }

// wantResult runs a command in a script that then fails, which leaves the data as it was.
// want is the reply, or its length.
func wantResult(t *testing.T, o *Offline, command string, want any) {
	t.Helper()
	args := []any{"eval", "local r = redis.call(unpack(ARGV)) error('got '..(type(r) == 'table' and (r.ok or #r) or r))", 0}
	for _, arg := range strings.Fields(command) {
		args = append(args, arg)
	}
	if r := o.command(testStart, args...); !strings.Contains(r.Text, fmt.Sprintf("got %v script", want)) {
		t.Errorf("%s: %.120s; want %v", command, r.Text, want)
	}
}

func TestAScriptCanUseTheLongestSortedSet(t *testing.T) {
	testenv.Large(t)
	o := fill(t, "zadd", data.MaxLength, func(i int) []any { return []any{i, scattered(i)} })
	if r := o.command(testStart, "eval", "return redis.call('zrange', 'k', 0, -1)", 0); len(r.Items) != data.MaxLength {
		t.Errorf("zrange returned %d members: %s", len(r.Items), r.Text)
	}
	const slidingWindow = `
		redis.call('zremrangebyscore', KEYS[1], 0, ARGV[1])
		local n = redis.call('zcard', KEYS[1])
		redis.call('zadd', KEYS[1], 1e6, 'new')
		redis.call('pexpire', KEYS[1], 60000)
		return n`
	if r := o.command(testStart, "eval", slidingWindow, 1, "k", 69999); r.Int != 30000 {
		t.Fatalf("the sliding window: %+v", r)
	}
	for i := 69000; i < 71000; i++ {
		if r := o.command(testStart, "zscore", "k", scattered(i)); (r.Text == fmt.Sprint(i)) != (i >= 70000) {
			t.Fatalf("member %d has the score %q after the trim", i, r.Text)
		}
	}
}

func TestAScriptCanUseTheLongestListAndHash(t *testing.T) {
	testenv.Large(t)
	o := fill(t, "rpush", data.MaxLength, func(i int) []any { return []any{i % 2} })
	wantResult(t, o, "lrem k 0 1", data.MaxLength/2)
	o = fill(t, "hset", data.MaxLength, func(i int) []any { return []any{i, 1} })
	wantResult(t, o, "hgetall k", 2*data.MaxLength)
}

func TestAScriptCanUseTheLargestCollection(t *testing.T) {
	const n = data.MaxBytes/data.MaxElement - 1
	large := strings.Repeat("x", data.MaxElement)
	o := fill(t, "rpush", n, func(int) []any { return []any{large} })
	wantResult(t, o, "lrange k 0 -1", n)
	wantResult(t, o, "lrem k 0 "+large, n)
	wantResult(t, o, "ltrim k 0 0", "OK")
	wantResult(t, o, "del k", 1)
}

func TestATransactionCanTrimTheLongestSortedSet(t *testing.T) {
	testenv.Large(t)
	o := fill(t, "zadd", data.MaxLength, func(i int) []any { return []any{i, scattered(i) + strings.Repeat("x", 60)} })
	calls := []call.Call{commandCall("zremrangebyscore", "k", 0, data.MaxLength-11), commandCall("zcard", "k")}
	c := call.Call{Op: call.Exec, Body: &call.Body{Calls: calls}}
	if o.Do(testStart, &c); c.Status != call.OK || calls[1].Body.Reply.Int != 10 {
		t.Errorf("%s, and %d members are left", c.ErrorText(), calls[1].Body.Reply.Int)
	}
	if o.r.tx.TotalWork() <= state.CallWork {
		t.Errorf("the trim did only %d of work, which any transaction may", o.r.tx.TotalWork())
	}
}
