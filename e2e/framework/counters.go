//go:build e2e || deploy

package e2e

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// counters each make one kind of call in a loop, and fail the test at the first error.
type counters struct {
	t       *testing.T
	made    []*atomic.Int64
	stopped atomic.Bool
	running sync.WaitGroup
}

// start runs call, which must have been charged n times when it returns.
func (cs *counters) start(name string, call func(n int64) error) {
	made := new(atomic.Int64)
	cs.made = append(cs.made, made)
	cs.running.Go(func() {
		for n := int64(1); !cs.stopped.Load(); n++ {
			if err := call(n); err != nil {
				cs.t.Errorf("%s, call %d: %v", name, n, err)
				cs.stopped.Store(true)
			}
			made.Store(n)
		}
	})
}

// progress waits until each counter has made some more calls.
func (cs *counters) progress() {
	cs.t.Helper()
	for _, made := range cs.made {
		want := made.Load() + 10
		eventually(cs.t, time.Minute, "further calls", func() bool { return made.Load() >= want || cs.stopped.Load() })
	}
}

func (cs *counters) stop() {
	cs.stopped.Store(true)
	cs.running.Wait()
}

func counted(got, want int64, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("the count is %d", got)
	}
	return err
}
