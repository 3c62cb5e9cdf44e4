package forward

import (
	"testing"
	"testing/synctest"
	"time"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/node"
)

// follower always knows a leader.
type follower struct {
	node.Router
	news chan struct{}
}

func (*follower) AwaitLeader(time.Duration) bool { return true }
func (f *follower) LeaderNews() <-chan struct{}  { return f.news }

func TestNewsOfALeaderEndsOnePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{news: make(chan struct{})}
		s := New(Config{LeaderWait: time.Second}, nil, node.Adapt(nil, f), node.Clock{Start: time.Now()})
		r := retries{deadline: s.clock.After(time.Second)}
		expectPause := func(want time.Duration) {
			t.Helper()
			begun := s.clock.Now()
			status := s.awaitRetry(&r, begun, true)
			if pause := time.Duration(s.clock.Now() - begun); status != call.OK || pause != want {
				t.Fatalf("%v after %v, want a retry after %v", status, pause, want)
			}
		}
		for _, ms := range []time.Duration{0, 1, 2, 4, 8} {
			expectPause(ms * time.Millisecond)
		}
		announce := func() {
			old := f.news
			f.news = make(chan struct{})
			close(old)
		}
		announce() // during the attempt
		expectPause(0)
		expectPause(32 * time.Millisecond)
		time.AfterFunc(3*time.Millisecond, announce)
		expectPause(3 * time.Millisecond)
		expectPause(retryPauseMax)
	})
}
