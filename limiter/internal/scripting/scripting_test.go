package scripting_test

import (
	"testing"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/scripting"
	"limitd/limiter/internal/shard"
	"limitd/limiter/internal/state/statetest"
	"limitd/limiter/internal/take"
)

// newRunner returns a function that runs a command on an empty table.
func newRunner(t *testing.T) func(args ...string) (call.Reply, error) {
	tx := statetest.New(t).Tx
	r := scripting.New(scripting.Config{}, tx, new(take.New(tx, new(counter.New(tx)))), &shard.Guard{})
	return func(args ...string) (call.Reply, error) {
		c := &call.Call{Op: call.Command, Body: &call.Body{}}
		for _, arg := range args {
			c.Body.Args = append(c.Body.Args, []byte(arg))
		}
		return r.Run(c)
	}
}

func TestAScriptThatFailsWritesNothing(t *testing.T) {
	for script, want := range map[string]string{
		"redis.call('incr', 'n') error('failed')":                    "1",
		"redis.call('incr', 'n') return redis.error_reply('denied')": "2",
	} {
		run := newRunner(t)
		run("set", "n", "1")
		reply, err := run("eval", script, "0")
		if n, _ := run("get", "n"); err != nil || reply.Type != call.ReplyError || n.Text != want {
			t.Errorf("%s: reply %+v, error %v, and n is %q; want an error reply and %q", script, reply, err, n.Text, want)
		}
	}
}

func TestAScriptCanThrottle(t *testing.T) {
	run := newRunner(t)
	sha, _ := run("script.load", "return redis.call('cl.throttle', KEYS[1], 0, 1, 60)[1]")
	for _, limited := range []int64{0, 1} {
		if reply, err := run("evalsha", sha.Text, "1", "k"); err != nil || reply.Type != call.ReplyInt || reply.Int != limited {
			t.Errorf("reply %+v, error %v; want %d", reply, err, limited)
		}
	}
}

func TestAFingerprintNoticesAWrite(t *testing.T) {
	run := newRunner(t)
	watched, _ := run("watch", "k")
	if _, err := run("unchanged", "k", watched.Items[0].Text); err != nil {
		t.Errorf("before the write: %v", err)
	}
	run("set", "k", "1")
	if _, err := run("unchanged", "k", watched.Items[0].Text); err != call.Conflict {
		t.Errorf("after the write: error %v, want a conflict", err)
	}
}
