package clustertime

import "sync"

// Steady keeps a node's estimates of cluster time from going back. It is safe for concurrent use.
type Steady struct {
	mu   sync.Mutex
	last int64
}

// Next returns the latest estimate so far. A step back of over [TickEvery] passes, because it corrects a faulty boot clock.
func (s *Steady) Next(estimate int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if estimate > s.last || s.last-estimate > int64(TickEvery) {
		s.last = estimate
	}
	return s.last
}
