package chore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestChoreRunsOnlyWhileThereIsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New()
		var runs atomic.Int32
		go c.Run(time.Second, t.Context().Done(), func() bool {
			n := runs.Add(1)
			if n == 2 {
				c.Request() // arrives after the work has looked
			}
			return n == 1
		})
		expect := func(after time.Duration, want int32) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if runs.Load() != want {
				t.Fatalf("%d runs, want %d", runs.Load(), want)
			}
		}
		expect(time.Minute+time.Millisecond, 0)
		c.Request()
		expect(time.Second, 1)
		expect(time.Second, 2)
		expect(time.Second, 3)
		expect(time.Minute+time.Millisecond, 3)
	})
}
