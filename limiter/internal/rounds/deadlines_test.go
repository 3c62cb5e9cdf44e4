package rounds

import (
	"testing"
	"time"

	"limitd/limiter/internal/call"
)

// idleTime is long enough for every chore to rest, and no multiple of a step.
const idleTime = time.Minute + time.Millisecond

func TestDeadlinesHoldAfterAnIdlePeriod(t *testing.T) {
	withLeader(t, func(t *testing.T, g *leader) {
		l := g.l
		g.hangs.Store(true)
		send := func() chan call.Status {
			done := make(chan call.Status, 1)
			go func() { done <- g.decide(g.take(false)) }()
			return done
		}
		// A slow round can hold a task for so long that the timer has stopped when it lets go.
		release := func(to func(*Task)) chan call.Status {
			done := make(chan call.Status, 1)
			due := l.clock.After(time.Second)
			to(&Task{calls: g.take(false), startBy: due, deadline: due, reply: func(t *Task) { done <- t.calls[0].Status }})
			return done
		}
		for _, c := range []struct {
			name  string
			start func() chan call.Status
			due   time.Duration
			want  call.Status
		}{
			{"in an entry that hangs", send, time.Second, call.InDoubt},
			{"queued behind it", send, 750 * time.Millisecond, call.TryAgain},
			{"put back by a round", func() chan call.Status {
				return release(func(t *Task) { l.q.putBack([]*Task{t}) })
			}, time.Second, call.TryAgain},
			{"made pending by a round", func() chan call.Status {
				return release(func(t *Task) { l.pending.add(t, 0) })
			}, time.Second, call.TryAgain},
			{"returned undecided when the leadership ends", func() chan call.Status {
				time.AfterFunc(105*time.Millisecond, func() { g.deposed.Store(true) })
				return release(func(t *Task) { l.q.push(t) })
			}, 105 * time.Millisecond, call.OK},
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
