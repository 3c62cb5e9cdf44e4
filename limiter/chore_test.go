package limiter

import (
	"crypto/sha256"
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
)

// idleTime is long enough for every chore to rest, and no multiple of a step.
const idleTime = time.Minute + time.Millisecond

func TestDeadlinesHoldAfterAnIdlePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		f.commit = func(func() uint64) (uint64, fsm.Outcome) {
			<-t.Context().Done()
			return 0, fsm.Unknown
		}
		l := f.limiter(t, func(c *Config) { c.RequestTimeout = time.Second })
		take := Call{Key: []byte("k"), Limit: expr(t, "9/1h"), Cost: 1}
		submit := func() chan Status { return askLater(l, take) }
		// A slow round can hold a task for so long that the timer has stopped when it lets go.
		release := func(to func(*task)) chan Status {
			done := make(chan Status, 1)
			due := l.now() + int64(time.Second)
			to(&task{calls: []Call{take}, startBy: due, deadline: due, reply: func(t *task) { done <- t.calls[0].Status }})
			return done
		}
		for _, c := range []struct {
			name  string
			start func() chan Status
			due   time.Duration
			want  Status
		}{
			{"in an entry that hangs", submit, time.Second, InDoubt},
			{"queued behind it", submit, 750 * time.Millisecond, TryAgain},
			{"put back by a round", func() chan Status {
				return release(func(t *task) { l.q.putBack([]*task{t}) })
			}, time.Second, TryAgain},
			{"made pending by a round", func() chan Status {
				return release(func(t *task) { l.pending.add(t, 0) })
			}, time.Second, TryAgain},
			{"returned undecided when the leadership ends", func() chan Status {
				time.AfterFunc(105*time.Millisecond, func() { f.leading.Store(false) })
				return release(func(t *task) { l.q.push(t) })
			}, 105 * time.Millisecond, OK},
		} {
			time.Sleep(idleTime)
			began := time.Now()
			select {
			case got := <-c.start():
				if got != c.want || time.Since(began) < c.due {
					t.Errorf("%s: %v after %v, want %v after %v", c.name, got, time.Since(began), c.want, c.due)
				}
			case <-time.After(c.due + deadlineStep):
				t.Fatalf("%s: no answer after %v", c.name, time.Since(began))
			}
		}
	})
}

func TestDocumentIsCompiledAfterAnIdlePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		leader := f.limiter(t, nil)
		follower := f.follower(t, leader)
		_, finish, count := slowCompiler(follower)
		time.Sleep(idleTime)
		ask(leader, setCall(perUser(100)))
		time.Sleep(watchStep)
		synctest.Wait()
		if count.Load() != 1 {
			t.Errorf("%d compilations began within %v", count.Load(), watchStep)
		}
		late := f.follower(t, leader)
		time.Sleep(idleTime)
		close(finish)
		time.Sleep(watchStep)
		for name, l := range map[string]*Limiter{"applied it": follower, "started with it": late} {
			doc := l.docs.Current()
			if doc == nil || doc.Sum != sha256.Sum256([]byte(perUser(100))) {
				t.Errorf("the document is not in use on the node that %s", name)
			}
		}
	})
}
