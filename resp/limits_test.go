package resp

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"limitd/internal/base/buffers"
	"limitd/internal/store/data"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, i))
	}
	return names
}

func with(words string, more ...string) []string { return append(strings.Fields(words), more...) }

func TestACollectionIsFilledByOneCommand(t *testing.T) {
	testenv.Large(t)
	s := newScripted(t, true)
	members := numbered("203.255.255.", data.MaxLength)
	s.do("MULTI")
	s.do(with("SADD k", members...)...)
	if got := s.do("EXEC"); got != "*1\r\n:100000\r\n" {
		t.Error(got)
	}
	if got := s.do(with("DEL k", members...)...); got != ":1\r\n" {
		t.Error(got)
	}
}

func TestManyKeysWithManyRecordsAreRefused(t *testing.T) {
	testenv.Large(t)
	s := newScripted(t, true)
	s.run("1000x RL.TAKE k 5/{i}h -> 1 *")
	for _, verb := range []string{"EXISTS", "MGET"} {
		if got := s.do(with(verb, slices.Repeat([]string{"k"}, 100_000)...)...); !strings.Contains(got, "too many records at once") {
			t.Errorf("%s: %.100q", verb, got)
		}
	}
}

// A new set is built in one pass. It must take later changes as any other.
func TestLoadedSetsAnswerAsRedisDoes(t *testing.T) {
	w := newTwins(t, redisServer(t))
	for _, size := range [][2]int{{2, 1000}, {30, 1000}, {300, 300}, {9000, 1}} {
		members := numbered(strings.Repeat("m", size[1]), size[0])
		half := members[:size[0]/2]
		w.compare([][]string{
			with("SADD a", slices.Concat(half, half)...), with("SUNIONSTORE b a"), with("SADD b", members...), with("SDIFFSTORE a b a"),
			with("SMISMEMBER a", members...), with("SREM a", members[size[0]*3/4:]...), with("SADD a 0 z"), with("SMEMBERS a"), with("DEL a b"),
		})
	}
	if pages := w.cluster.FSM.Table().Len(data.PageSpace); pages != 0 {
		t.Errorf("%d pages outlive their keys", pages)
	}
}

// However much has arrived, a batch is no larger than a follower can forward.
func TestBatchesAreBoundedInBytes(t *testing.T) {
	s := newSession(t, Config{})
	large := commandBytes(with("DEL", numbered(strings.Repeat("k", 1000), 2000)...)...)
	s.feed(slices.Concat(script("MULTI"), large, script("PING")))
	s.feed(slices.Concat(script("EXEC"), large, large))
	if got := s.limiter.chunks(); !slices.Equal(got, []int{1, 1, 1}) {
		t.Errorf("batches of %v calls", got)
	}
}

func TestSubscriptionsAreBounded(t *testing.T) {
	s := newSession(t, Config{MaxBuffers: 4 << 20})
	other := &session{}
	other.use(s.srv)
	if got := s.do(with("SUBSCRIBE", numbered("b_", 4000)...)...); !strings.HasSuffix(got, ":4000\r\n") {
		t.Fatalf("%.100q", got)
	}
	for _, verb := range []string{"SUBSCRIBE", "SSUBSCRIBE"} {
		if got := other.do(with(verb, numbered("c", 1000)...)...); !strings.HasPrefix(got, "-ERR too many subscriptions") || other.subs.all() != 0 {
			t.Errorf("%s beyond the memory: %.100q", verb, got)
		}
	}
	if got := other.do(with("PSUBSCRIBE", numbered("p", maxPatterns)...)...); !strings.HasSuffix(got, ":128\r\n") {
		t.Errorf("a connection's own share: %.100q", got)
	}
	if got := other.do("PSUBSCRIBE", "p0", "new"); !strings.HasPrefix(got, "-ERR too many patterns") {
		t.Errorf("one pattern too many: %.100q", got)
	}
	if got := s.do(with("SUBSCRIBE", slices.Repeat([]string{"a"}, 5000)...)...); strings.Count(got, ":4001\r\n") != 5000 {
		t.Errorf("one name many times: %.100q", got)
	}
	s.do(with("UNSUBSCRIBE", numbered("b_", 3500)...)...)
	if got := other.do(with("SUBSCRIBE", numbered("c", 1000)...)...); !strings.HasSuffix(got, ":1128\r\n") {
		t.Errorf("after others have unsubscribed: %.100q", got)
	}
	s.do("UNSUBSCRIBE")
	other.do("RESET")
	if used := s.srv.subscribed.Used(); used != 0 {
		t.Errorf("%d bytes are still held", used)
	}
}

// The lists of a command's arguments take more memory than its bytes.
func TestArgumentsCountTowardsTheBuffers(t *testing.T) {
	srv, addr := listen(t, Config{MaxBuffers: 2 << 20}, newFakeLimiter())
	c := dial(t, addr)
	go c.Write(commandBytes(with("DEL", make([]string, 50_000)...)...))
	expect(t, c, "-ERR "+buffers.ErrFull.Error())
	eventually(t, "the memory is released", func() bool { return srv.buffers.Used() == 0 })
}

// Refusals are recognised by their text, so each is provoked for real, on a follower.
func TestEachKindOfRefusalIsLoggedOnce(t *testing.T) {
	var out strings.Builder
	cluster := testnode.New(t, func(cfg *limiter.Config) { cfg.Log = slog.New(slog.NewTextHandler(&out, nil)) })
	srv := NewServer(Config{MaxBuffers: 16 << 20, MaxRequestBytes: 1 << 20, MaxKey: 100}, cluster.Follower, newFakeAdmin())
	long := strings.Repeat("x", 60_000)
	for _, tc := range []struct {
		want     string
		commands [][]string
	}{
		{"raise=resp.max_args", [][]string{make([]string, 1<<17+1)}},
		{"raise=resp.max_arg_bytes", [][]string{with("ECHO", long+long)}},
		{"raise=resp.max_request_bytes", append([][]string{{"MULTI"}}, slices.Repeat([][]string{with("ECHO", long)}, 18)...)},
		{"raise=resp.max_buffers", [][]string{with("SUBSCRIBE", numbered("c", 20_000)...)}},
		{"raise=limits.max_key", [][]string{with("GET", long)}},
		{"too many patterns", [][]string{with("PSUBSCRIBE", long)}},
		{"at most 1024 arguments", [][]string{with("COMMAND DOCS", numbered("c", 2000)...)}},
		{"at most 10000 keys", [][]string{with("WATCH", numbered("k", maxWatched+1)...)}},
		{"at most 10000 commands", append([][]string{{"MULTI"}}, slices.Repeat([][]string{{"PING"}}, maxQueued+1)...)},
		{"a member has at most", [][]string{with("SADD s", long)}},
		{"from=script", [][]string{{"EVAL", "redis.pcall('hset', 'h', ARGV[1], 1)", "0", long}}},
		{"exceeded its budget", [][]string{{"EVAL", "while true do end", "0"}}},
		{"exceed 2 MiB", [][]string{{"EVAL", "local s=('x'):rep(1e6) return {s,s,s}", "0"}}},
	} {
		out.Reset()
		for range 2 {
			s := &session{}
			s.use(srv)
			for _, command := range tc.commands {
				s.feed(commandBytes(command...))
			}
			s.endTransaction()
		}
		if got := out.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, tc.want) {
			t.Errorf("want one line with %q, got %q", tc.want, got)
		}
	}
}
