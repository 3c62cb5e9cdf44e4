//go:build fleet

package fleet

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

// results collects the outcomes of concurrent calls.
type results struct {
	mu     sync.Mutex
	took   []time.Duration
	errors []error
}

func (r *results) add(due time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.took = append(r.took, time.Since(due))
	if err != nil {
		r.errors = append(r.errors, err)
	}
}

// report logs the calls since the last report and returns the longest. Any error fails the test.
func (r *results) report(t *testing.T, what string) time.Duration {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.took) == 0 {
		t.Fatalf("%s: no call was answered", what)
	}
	if n := len(r.errors); n > 0 {
		t.Errorf("%s: %d errors, beginning with %v", what, n, r.errors[:min(n, 5)])
	}
	slices.Sort(r.took)
	longest := slices.Max(r.took).Round(time.Millisecond)
	t.Logf("%s: %d calls, median %v, longest %v", what, len(r.took), r.took[len(r.took)/2].Round(time.Microsecond), longest)
	r.took, r.errors = nil, nil
	return longest
}

// startLoad has the clients call in turn, at a fixed rate in all. A call's time counts from when it was
// due. A client ends at its first error, or with its first call after stop, which checks its final count.
func startLoad(t *testing.T, all []*client, perSecond int) (r *results, stop func()) {
	r = new(results)
	ctx, cancel := context.WithCancel(t.Context())
	gap := time.Second / time.Duration(perSecond)
	began := time.Now()
	var running sync.WaitGroup
	for i, c := range all {
		running.Go(func() {
			for turn := i; ; turn += len(all) {
				due := began.Add(time.Duration(turn) * gap)
				time.Sleep(time.Until(due))
				last := ctx.Err() != nil
				err := c.call()
				r.add(due, err)
				if err != nil || last {
					return
				}
			}
		})
	}
	return r, func() {
		cancel()
		running.Wait()
	}
}
