package check

import (
	"math"
	"slices"

	"github.com/anishathalye/porcupine"

	"limitd/jepsen/history"
)

// This file prepares the input of porcupine's model "seen". It cuts the history of a CL.THROTTLE key
// into segments that are small enough to search, and bounds the time of each decision.

const (
	maxSegmentOps         = 250 // answered operations; a segment is cut from half of that on
	maxSegmentConcurrency = 8   // operations that are open at once, including those in doubt
	maxSegments           = 8   // of one key
)

// segment is a stretch of a key's history. No answered operation is open at its start or its end.
type segment struct {
	ops         []*op // first all earlier ones in doubt, which may still take effect, then its own
	start       int64 // the harness time of its own first operation
	first       bool  // it is the key's first, so the bucket starts full
	lastFreed   int64 // the latest end of a refund or reset before it
	answered    int   // how many of ops
	concurrency int   // the most operations that were open at once
}

// sampleSegments returns some segments of a key's operations, from all over the run. It skips those
// that are too large to search.
func (e *evidence) sampleSegments(ops []*op) []segment {
	segments := slices.DeleteFunc(cutSegments(ops), func(s segment) bool {
		tooLarge := s.answered > maxSegmentOps || s.concurrency > maxSegmentConcurrency
		return tooLarge || len(s.ops) <= 1
	})
	if len(segments) > maxSegments {
		shuffle(segments, e.run.Seed, segmentStream)
		segments = segments[:maxSegments]
	}
	return segments
}

func cutSegments(ops []*op) (segments []segment) {
	var open, inDoubt []*op
	lastFreed := int64(math.MinInt64)
	current := segment{first: true, lastFreed: lastFreed}
	for _, o := range ops {
		open = slices.DeleteFunc(open, func(earlier *op) bool { return earlier.end() < o.start() })
		if len(open) == 0 && current.answered >= maxSegmentOps/2 {
			segments = append(segments, current)
			current = segment{ops: slices.Clone(inDoubt), lastFreed: lastFreed}
		}
		if current.start == 0 && current.answered == 0 {
			current.start = o.start()
		}
		current.ops = append(current.ops, o)
		if o.outcome == history.OK {
			open = append(open, o)
			current.answered++
		} else {
			inDoubt = append(inDoubt, o)
		}
		current.concurrency = max(current.concurrency, len(open)+len(inDoubt))
		if o.verb == verbReset || o.isRefund() {
			lastFreed = max(lastFreed, o.end())
		}
	}
	return append(segments, current)
}

// end returns the harness time of the segment's last reply.
func (s segment) end() int64 {
	end := s.start
	for _, o := range s.ops {
		if o.outcome == history.OK {
			end = max(end, o.end())
		}
	}
	return end
}

// initialState returns what is known of the bucket at the segment's start. Unless the segment is the
// first, that is only that the bucket's debt is at most its capacity.
func (s segment) initialState(lag int64) seenState {
	state := seenState{fullAt: alreadyFull, lastFreed: s.lastFreed}
	if s.first {
		return state
	}
	for _, o := range s.ops {
		if o.verb == verbThrottle {
			capacity := o.throttle.Interval * o.throttle.Burst
			state.fullAt.hi = max(state.fullAt.hi, s.start+capacity+lag)
		}
	}
	return state
}

// roundLead is how much earlier than its arrival a call may be dated: a round first reads the clock,
// and then takes the calls that are waiting.
const roundLead = 50 * millisecond

// seenOperations returns a segment as input for seenModel. An artificial operation, which ends before
// any other starts, sets the initial state.
func (e *evidence) seenOperations(s segment) []porcupine.Operation {
	end := s.end()
	lag := e.clocks.maxLag(s.start, end)
	initial := s.initialState(lag)
	ops := []porcupine.Operation{{
		Input:    seenInput{initial: &initial},
		Call:     s.start - 2,
		Return:   s.start - 1,
		Metadata: (*op)(nil),
	}}
	for i, o := range s.ops {
		start := max(o.start(), s.start)
		decided := span{start - roundLead, min(o.end(), end) + lag}
		ops = append(ops, porcupine.Operation{
			ClientId: i%maxSegmentConcurrency + 1, // only a lane in the diagram
			Input:    seenInput{op: o, decided: decided, maxStaleness: e.maxStaleness()},
			Call:     start,
			Return:   o.end(),
			Metadata: o,
		})
	}
	return ops
}

// maxLag returns how far cluster time may have fallen behind harness time during [from, to]. Their
// difference changes only with the leader, so this is its spread over the terms of that time.
func (c *clocks) maxLag(from, to int64) int64 {
	const (
		margin   = 20 * millisecond // for the uncertainty of the offsets
		lookback = 2 * second       // a term that ended this shortly before from still counts
	)
	difference := span{math.MaxInt64, math.MinInt64} // cluster time minus harness time; empty so far
	for number, term := range c.terms {
		bootOffset := c.bootOffset[term.leader] // taken as 0 if the clock cannot be placed
		if !bootOffset.bounded() || term.offset.lo == minusInfinity {
			continue // the term gives no bound
		}
		began := term.firstRound - bootOffset.lo
		ended := int64(math.MaxInt64)
		for laterNumber, later := range c.terms {
			if laterNumber > number {
				ended = min(ended, later.firstRound-bootOffset.lo) // the nodes share one machine's boot clock
			}
		}
		if began > to || ended < from-lookback {
			continue
		}
		offset := term.offset
		if offset.hi == plusInfinity {
			offset.hi = offset.lo // the term was too short to give an upper bound
		}
		difference.lo = min(difference.lo, bootOffset.lo+offset.lo)
		difference.hi = max(difference.hi, bootOffset.hi+offset.hi)
	}
	if difference.empty() {
		return margin
	}
	return difference.hi - difference.lo + margin
}
