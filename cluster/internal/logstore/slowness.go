package logstore

import (
	"sync"
	"time"
)

const (
	slowSync  = 100 * time.Millisecond
	slowFor   = 3 * time.Second
	slowCount = 3 // on an idle node, one or two slow syncs could otherwise span slowFor
)

// slowness follows how long the recent syncs have taken. Times are of the boot clock.
//
// A spell is a series of slow syncs. A throttled volume lets some syncs through quickly, so a spell
// ends only when they have been quick for as long as a slow one takes.
type slowness struct {
	mu  sync.Mutex
	all time.Duration // moving average

	// Of the latest spell:
	began, last int64         // the start of its first sync, and the end of its latest
	count       int           // its slow syncs; 0 once it has ended
	slow        time.Duration // their moving average
}

func (s *slowness) observe(begun, ended int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	took := time.Duration(ended - begun)
	s.all += (took - s.all) / 2
	if took <= slowSync {
		if time.Duration(ended-s.last) > s.slow {
			s.count = 0
		}
		return
	}
	if s.count == 0 {
		s.began, s.slow = begun, took
	}
	s.count++
	s.last = ended
	s.slow += (took - s.slow) / 4
}

// SyncTime returns about how long the slower syncs of the last 3 s have taken, and whether syncs
// have been slower than 100 ms for all that time.
func (d *Disk) SyncTime(now int64) (took time.Duration, slow bool) {
	s := &d.slowness
	s.mu.Lock()
	defer s.mu.Unlock()
	running := d.Stalled(now)
	took = max(s.all, running)
	if s.count > 0 || now-s.last < int64(slowFor) {
		took = max(took, s.slow)
	}
	until := s.last
	if running > slowSync {
		until = now
	}
	return took, s.count >= slowCount && until-s.began >= int64(slowFor)
}
