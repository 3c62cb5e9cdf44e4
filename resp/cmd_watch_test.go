package resp

import (
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
)

// followerSessions returns a function that opens a session at the follower of a new cluster.
func followerSessions(t *testing.T, cfg Config) func() *session {
	cfg.Logger = quiet()
	srv := NewServer(cfg, testnode.New(t, nil).Follower, newFakeAdmin())
	return func() *session {
		s := &session{}
		s.use(srv)
		return s
	}
}

func (s *session) mustOK(t *testing.T, args ...string) {
	t.Helper()
	if got := s.do(args...); got != "+OK\r\n" {
		t.Fatalf("%s: %q", args[0], got)
	}
}

func TestLargestWatchMovesWithItsSession(t *testing.T) {
	testenv.Large(t)
	keys := numbered(strings.Repeat("k", 290), maxWatched)
	for changed, want := range map[string]string{"other": "*1\r\n:1\r\n", keys[maxWatched-1]: "*-1\r\n"} {
		open := followerSessions(t, Config{})
		first := open()
		first.mustOK(t, with("WATCH", keys...)...)
		first.mustOK(t, "SET", changed, "1")
		first.mustOK(t, with("WATCH", keys...)...) // neither counts twice nor hides the change
		first.mustOK(t, "MULTI")
		first.do("INCR", "n")
		moved := readBatchReply(t, first.do("RL.BATCH", testSlot, "1", "0", "0", "MULTI\r\n"))

		for _, flags := range []string{"0", "1"} { // the resend gets the stored answer
			next := open()
			next.mustOK(t, "RL.RESUME", string(moved.Session), string(moved.Queue))
			reply := readBatchReply(t, next.do("RL.BATCH", testSlot, "2", flags, "0", "EXEC\r\n"))
			if string(reply.Replies) != want {
				t.Errorf("changed %.5s, flags %s: %q, want %q", changed, flags, reply.Replies, want)
			}
		}
	}
}

func TestWatchBeyondABoundAbortsExec(t *testing.T) {
	long := strings.Repeat("k", 1000)
	for _, tc := range []struct {
		cfg           Config
		first, second []string
		want          string
	}{
		{Config{}, numbered("a", 1), numbered("b", maxWatched+1), "-ERR a connection can watch at most 10000 keys"},
		{Config{}, numbered("a", maxWatched), numbered("b", 1), "-ERR a connection can watch at most 10000 keys"},
		{Config{}, numbered(long+"a", 2000), numbered(long+"b", 2000), "-ERR a connection can watch at most 3145728 bytes"},
		{Config{}, numbered("a", 1), []string{strings.Repeat(long, 9)}, "-ERR "},
		{Config{MaxBuffers: 50_000}, numbered("a", 1), numbered(long, 50), "-OOM "},
	} {
		s := followerSessions(t, tc.cfg)()
		s.mustOK(t, with("WATCH", tc.first...)...)
		if got := s.do(with("WATCH", tc.second...)...); !strings.HasPrefix(got, tc.want) || s.srv.buffers.Used() != 0 {
			t.Errorf("got %q and holds %d bytes, want %q", got, s.srv.buffers.Used(), tc.want)
		}
		if got, _ := s.feed(script("WATCH a;MULTI;INCR n;EXEC")); got != "+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n" {
			t.Errorf("after %q: %q", tc.want, got)
		}
	}
}

func TestWatchedKeysCountAsBuffers(t *testing.T) {
	s := followerSessions(t, Config{})()
	for _, end := range []string{"UNWATCH", "RESET", "MULTI;DISCARD", "MULTI;UNWATCH;EXEC"} {
		s.mustOK(t, with("WATCH", numbered(strings.Repeat("k", 1000), 100)...)...)
		held := s.srv.buffers.Used()
		s.mustOK(t, "RL.RESUME", string(s.appendSession(nil)), "")
		if resumed := s.srv.buffers.Used(); held < 100_000 || resumed != held {
			t.Errorf("holds %d bytes, and %d when resumed", held, resumed)
		}
		s.feed(script(end))
		if left := s.srv.buffers.Used(); left != 0 {
			t.Errorf("holds %d bytes after %s", left, end)
		}
	}
}
