//go:build fleet

package fleet

import (
	"context"
	"sync"
	"testing"
	"time"

	"limitd/internal/testutil/timing"
)

// results collects the outcomes of concurrent calls.
type results struct {
	mu     sync.Mutex
	calls  []timing.Span
	errors []error
}

func (r *results) add(due time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, timing.Since(due))
	if err != nil {
		r.errors = append(r.errors, err)
	}
}

// report logs the calls since the last report and returns them. Any error fails the test.
func (r *results) report(t *testing.T, what string) []timing.Span {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.calls) == 0 {
		t.Fatalf("%s: no call was answered", what)
	}
	if n := len(r.errors); n > 0 {
		t.Errorf("%s: %d errors, beginning with %v", what, n, r.errors[:min(n, 5)])
	}
	calls := r.calls
	t.Logf("%s: %d calls, median %v, longest %v", what, len(calls),
		timing.Percentile(calls, 50).Round(time.Microsecond), timing.Percentile(calls, 100).Round(time.Millisecond))
	r.calls, r.errors = nil, nil
	return calls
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
