//go:build sick

package sick

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"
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
		running sync.WaitGroup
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
	stop := make(chan struct{})
	running.Go(func() {
		interval := time.Second / time.Duration(rate)
		began := time.Now().Add(rand.N(interval)) // so that the loads do not all send at the same instant
		for n := 0; ; n++ {
			due := began.Add(time.Duration(n) * interval)
			select {
			case <-stop:
				return
			case <-time.After(time.Until(due)):
				running.Go(func() { measure(n, due) })
			}
		}
	})
	finish := sync.OnceValue(func() samples {
		close(stop)
		running.Wait()
		return all
	})
	t.Cleanup(func() { finish() })
	return load{name, finish}
}

// span is a period of a test.
type span struct{ from, to time.Time }

// observe waits until a period has passed, and returns it.
func observe(from time.Time, length time.Duration) span {
	s := span{from, from.Add(length)}
	time.Sleep(time.Until(s.to))
	return s
}
