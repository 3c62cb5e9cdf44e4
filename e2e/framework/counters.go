package framework

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"limitd/internal/testutil/loadgen"
)

// Counters runs loops that each repeat one call and check its count. The first error fails the test
// and stops all loops.
type Counters struct {
	T     *testing.T
	Calls []*atomic.Int64 // the number of calls that each loop has made
	loops loadgen.Group
}

// Start adds a loop. It passes n = 1, 2, ... to call, which makes one charge and checks that the count
// is n.
func (cs *Counters) Start(name string, call func(n int64) error) {
	made := new(atomic.Int64)
	cs.Calls = append(cs.Calls, made)
	cs.loops.Loop(0, func(int) {
		n := made.Load() + 1
		if err := call(n); err != nil {
			cs.T.Errorf("%s, call %d: %v", name, n, err)
			cs.loops.Cancel()
		}
		made.Store(n)
	})
}

// AwaitProgress waits until each loop has made ten more calls.
func (cs *Counters) AwaitProgress() {
	cs.T.Helper()
	for _, made := range cs.Calls {
		want := made.Load() + 10
		Eventually(cs.T, time.Minute, "further calls", func() bool { return made.Load() >= want || cs.loops.Stopped() })
	}
}

// Stop ends the loops and waits for them.
func (cs *Counters) Stop() { cs.loops.Stop() }

// CompareCount returns err if it is not nil, and otherwise an error if got differs from want.
func CompareCount(got, want int64, err error) error {
	if err == nil && got != want {
		return fmt.Errorf("the count is %d", got)
	}
	return err
}
