package auth

import (
	"net/netip"
	"sync"
	"time"
)

// Failures slows those who fail to authenticate: each failure costs its address
// twice as much time as the one before, up to maxPenalty, until it has not failed
// for forgiveAfter. Whoever gets it right never waits.
//
// Clients share the connections of limitd proxy, whose protocol any client can use. So a node
// refuses some wrong passwords there without a delay: four different ones, one more each second,
// and any that is repeated.
type Failures struct {
	Pause func(d time.Duration) // sleeps
	now   func() time.Time

	mu      sync.Mutex
	of      map[netip.Addr]failure
	waiting int // connections that are being slowed
}

type failure struct {
	count int
	last  time.Time
}

const (
	minPenalty   = 50 * time.Millisecond
	maxPenalty   = time.Second
	forgiveAfter = 10 * time.Second
	MaxSlowed    = 256  // connections that wait at once; others are closed
	maxFailing   = 4096 // addresses that are remembered
)

// Wait takes the time that a failure of the address costs. False: too many wait
// already, and the connection is to be closed.
func (f *Failures) Wait(ip netip.Addr) bool {
	d, ok := f.begin(ip)
	if !ok {
		return false
	}
	f.Pause(d)
	f.mu.Lock()
	f.waiting--
	f.mu.Unlock()
	return true
}

func (f *Failures) begin(ip netip.Addr) (time.Duration, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting >= MaxSlowed {
		return 0, false
	}
	f.waiting++
	now := f.now()
	was, known := f.of[ip]
	if known && now.Sub(was.last) >= forgiveAfter {
		was = failure{}
	}
	if !known && len(f.of) >= maxFailing {
		f.forget(now)
		if len(f.of) >= maxFailing {
			return maxPenalty, true
		}
	}
	f.of[ip] = failure{was.count + 1, now}
	return min(minPenalty<<min(was.count, 10), maxPenalty), true
}

// forget drops the addresses that are forgiven.
func (f *Failures) forget(now time.Time) {
	for ip, was := range f.of {
		if now.Sub(was.last) >= forgiveAfter {
			delete(f.of, ip)
		}
	}
}
