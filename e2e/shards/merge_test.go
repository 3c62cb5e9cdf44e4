//go:build shards

package shards

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// An import through a proxy is the way back to one cluster, as docs/shards.md describes it.
func TestImportMergesShards(t *testing.T) {
	t.Parallel()
	s, ctx := startSite(t), t.Context()
	s.enable()
	s.split(s.shards[0])
	p := s.startProxy()
	sharded := p.patientClient()
	// Each command runs once on the shards, and once after the import. KEY stands for a key in each quarter of the slots.
	cases := []struct{ before, after, want string }{
		{"INCRBY KEY 7", "INCR KEY", "8"},
		{"HSET KEY a 1", "HGET KEY a", "1"},
		{"RPUSH KEY a b", "LRANGE KEY 0 -1", "[a b]"},
		{"SADD KEY a", "SMEMBERS KEY", "[a]"},
		{"ZADD KEY 2 a 1 b", "ZRANGE KEY 0 -1", "[b a]"},
		{"CL.THROTTLE KEY 9 1 3600 4", "EXISTS KEY", "0"},
		{"RL.TAKE KEY fixed:10/365d", "EXISTS KEY", "0"},
	}
	command := func(text, key string) (args []any) {
		for word := range strings.FieldsSeq(strings.Replace(text, "KEY", key, 1)) {
			args = append(args, word)
		}
		return args
	}
	for _, tag := range tags {
		for i, c := range cases {
			if err := sharded.Do(ctx, command(c.before, fmt.Sprint(tag, i))...).Err(); err != nil {
				t.Fatalf("%s: %v", c.before, err)
			}
		}
		framework.WantReply(t, sharded, "OK", "SET", tag+"ageing", 1, "EX", 3600)
	}
	const library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"
	for shard := range 2 {
		framework.WantReply(t, dial(t, p.addr(shard), nil), "lib", "FUNCTION", "LOAD", library)
	}

	for _, mode := range []string{"--cluster", "--sharded"} {
		merged := s.startNodes()
		s.run("cluster", "init", "--addr", merged.addr)
		merged.awaitHealthy()
		out, code := s.try("import", "redis", "redis://:"+password+"@"+s.startProxy(mode).addr(0), "--match", "*", "--addr", merged.addr)
		if code != 2 || !strings.Contains(out, "skipped 8 of 32 keys") {
			t.Errorf("%s: the import must report the limits that it skips, but has the exit code %d:\n%s", mode, code, out)
		}
		r := merged.Leader().Client
		for _, tag := range tags {
			for i, c := range cases {
				framework.WantReply(t, r, c.want, command(c.after, fmt.Sprint(tag, i))...)
			}
			if left := r.TTL(ctx, tag+"ageing").Val(); left > time.Hour || left < 50*time.Minute {
				t.Errorf("%s: a TTL of an hour has become %v", mode, left)
			}
		}
		framework.WantReply(t, r, "1", "FCALL", "one", 0)
	}
}
