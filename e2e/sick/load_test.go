//go:build sick

package sick

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"limitd/internal/testutil/loadgen"
)

// userTimeout is the time after which a user gives up.
const userTimeout = 5 * time.Second

// A call makes the nth request of a load.
type call func(ctx context.Context, n int) outcome

// load is a stream of requests.
type load struct {
	name string
	// finish stops sending, waits for the open requests and returns all samples. It may be repeated.
	finish func() samples
}

// startLoad makes rate calls a second, whether or not the earlier ones have returned.
func startLoad(t *testing.T, name string, rate int, do call) load {
	var (
		running loadgen.Group
		mu      sync.Mutex
		all     samples
	)
	measure := func(n int, due time.Time) {
		ctx, cancel := context.WithDeadline(context.Background(), due.Add(userTimeout))
		defer cancel()
		result := do(ctx, n)
		took := time.Since(due)
		if took >= userTimeout {
			result = timedOut
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, sample{due, took, result})
	}
	interval := time.Second / time.Duration(rate)
	running.Every(interval, time.Now().Add(rand.N(interval)), measure) // so that the loads do not all send at the same instant
	t.Cleanup(running.Stop)
	return load{name, func() samples {
		running.Stop()
		return all
	}}
}

// span is a period of a test.
type span struct{ from, to time.Time }

// observe waits until a period has passed, and returns it.
func observe(from time.Time, length time.Duration) span {
	s := span{from, from.Add(length)}
	time.Sleep(time.Until(s.to))
	return s
}
