package clustertime

import "sync"

// Steady keeps a node's estimates of cluster time from going back. It is safe for concurrent use.
type Steady struct {
	mu   sync.Mutex
	last int64
}

// Next returns the latest estimate so far. recent says that the leader has just confirmed this one.
func (s *Steady) Next(estimate int64, recent bool) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	clockHadJumped := recent && s.last-estimate > int64(TickEvery)
	if estimate > s.last || clockHadJumped {
		s.last = estimate
	}
	return s.last
}
