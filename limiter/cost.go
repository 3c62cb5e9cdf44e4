package limiter

import (
	"time"
)

// maxKinds bounds the kinds of call whose cost is remembered. Beyond it, all are forgotten.
const maxKinds = 10_000

// kind groups the calls of one user that can be expected to take about the same time.
type kind struct {
	owner Owner
	op    Op
	which uint64 // the algorithm, policy, command or script; 0 stands for those not seen yet
}

func kindOf(c *Call) kind { return kind{c.Owner, c.Op, c.variant()<<1 | 1} }

// costs predicts how long a call takes, from a moving average for each kind.
type costs struct {
	mean map[kind]*time.Duration

	// Most calls are of the same kind as the one before, which spares the lookup.
	last     kind
	lastMean *time.Duration
}

func (s *costs) find(k kind) *time.Duration {
	if s.lastMean == nil || s.last != k {
		s.last, s.lastMean = k, s.mean[k]
	}
	return s.lastMean
}

// predict treats a new kind like the user's other new kinds, so that a flood of ever
// different scripts is recognised too.
func (s *costs) predict(k kind) time.Duration {
	if mean := s.find(k); mean != nil {
		return *mean
	}
	if mean := s.mean[kind{owner: k.owner, op: k.op}]; mean != nil {
		return *mean
	}
	return 0
}

func (s *costs) record(k kind, took time.Duration) {
	if mean := s.find(k); mean != nil {
		*mean = averaged(*mean, took)
		return
	}
	if s.mean == nil || len(s.mean) >= maxKinds {
		s.mean = map[kind]*time.Duration{}
	}
	mean := averaged(s.predict(k), took)
	s.mean[k], s.mean[kind{owner: k.owner, op: k.op}] = new(mean), new(mean)
}

// averaged adds a sample to a mean. It limits the sample, because any call can seem slow when
// the process is paused: it takes three in a row to make a quick kind slow.
func averaged(mean, took time.Duration) time.Duration {
	return mean + (min(took, 4*mean+slowCall)-mean)/4
}
