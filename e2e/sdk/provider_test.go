//go:build sdk

package sdk

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	"limitd/internal/testutil/testenv"
)

const (
	providerPause   = 2 * time.Second
	providerWorkers = 20
)

// pausingProvider allows 50 calls a second, and asks for a pause on request.
type pausingProvider struct {
	mu          sync.Mutex
	rate        *rate.Limiter
	arrived     int
	served      map[string]int // by worker
	tooFast     int
	pause, gone bool      // the next call begins a pause; the test is over
	until       time.Time // of the pause
	first, last int       // the values of arrived at the pause's first 429, and at its latest
}

func (p *pausingProvider) locked(fn func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fn()
}

func (p *pausingProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.arrived++
	if p.pause {
		p.pause, p.until, p.first = false, time.Now().Add(providerPause), p.arrived
	}
	switch {
	case p.gone:
		w.WriteHeader(http.StatusGone)
	case time.Now().Before(p.until):
		p.last = p.arrived
		w.Header().Set("Retry-After", "2")
		w.WriteHeader(http.StatusTooManyRequests)
	case !p.rate.Allow():
		p.tooFast++
		w.WriteHeader(http.StatusTooManyRequests)
	default:
		p.served[r.Header.Get("X-Worker")]++
	}
}

// testWorkersShareAProvider runs ten workers in Node and ten in Python. Each of their calls also counts on
// a second key, so the test knows how many had been admitted when a pause reached the cluster.
func testWorkersShareAProvider(t *testing.T, nodeDir string) {
	const key, limit = "provider", "45/1s,burst=1"
	python, c := testenv.Program(t, "python3-sdk"), framework.StartPatientCluster(t, 3)
	p := &pausingProvider{rate: rate.NewLimiter(50, 50), served: map[string]int{}}
	web := httptest.NewServer(p)
	defer web.Close()
	source, _ := filepath.Abs("../../sdk/python/src")
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	var running sync.WaitGroup
	for _, program := range [][]string{{"node", nodeDir + "/dist/workers.js"}, {"PYTHONPATH=" + source, python, "-B", "python/workers.py"}} {
		running.Go(func() {
			out, err := exec.CommandContext(ctx, "env", append(program, fixture.Addresses(c.Nodes...), web.URL, key, limit, "10")...).CombinedOutput()
			if err != nil {
				t.Errorf("%q: %v\n%s", program, err, out)
			}
		})
	}
	defer func() {
		p.locked(func() { p.gone = true })
		running.Wait()
		cancel()
	}()
	await := func(what string, ok func() bool) {
		framework.Eventually(t, time.Minute, what, func() (done bool) {
			p.locked(func() { done = ok() })
			return done
		})
	}
	peek := func(key, limit string, field int) int {
		reply, err := c.Nodes[0].Client.Do(t.Context(), "RL.PEEK", key, limit).Int64Slice()
		if err != nil {
			return 0
		}
		return int(reply[field])
	}

	await("all workers call", func() bool { return len(p.served) == providerWorkers })
	p.locked(func() { clear(p.served) })
	for range 2 {
		var from, admitted int
		p.locked(func() { p.pause = true })
		framework.Eventually(t, time.Minute, "the pause reaches the cluster", func() bool {
			paused, left := peek(key, limit, 3) > 100, peek(key+":count", "log:1000000/1d", 2)
			admitted = 1000000 - left
			return paused && left > 0
		})
		await("the pause ends", func() bool {
			from = p.arrived
			return time.Now().After(p.until)
		})
		p.locked(func() {
			t.Logf("%d calls followed the first 429; %d had been admitted before the pause was shared", p.last-p.first, admitted-p.first)
			if p.last > admitted {
				t.Errorf("%d calls were admitted during the pause", p.last-admitted)
			}
		})
		await("the workers resume", func() bool { return p.arrived >= from+5*providerWorkers })
	}
	p.locked(func() {
		counts := slices.Sorted(maps.Values(p.served))
		t.Logf("calls of each worker: %v", counts)
		if p.tooFast > 0 || len(counts) < providerWorkers || 3*counts[0] < counts[providerWorkers/2] {
			t.Errorf("%d calls came too fast, and the workers made %v", p.tooFast, p.served)
		}
	})
}
