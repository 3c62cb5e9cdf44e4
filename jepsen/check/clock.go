package check

import (
	"iter"
	"maps"
	"math"
	"slices"
	"time"

	"limitd/trace"
)

const (
	millisecond = int64(time.Millisecond)
	second      = int64(time.Second)
)

// clocks relates harness time, boot time and cluster time:
//
//	boot time of a node  = harness time + bootOffset[node]
//	cluster time         = boot time of the leader + terms[term].offset
//
// It assumes that the nodes share one machine's boot clock, which runs at the harness's rate. The
// bounds on the offsets follow from which events must have happened before which.
type clocks struct {
	bootOffset map[string]span       // empty if no node decided an answered operation
	terms      map[uint64]*termClock // the terms that have a round
}

// termClock describes the clock of one Raft term.
type termClock struct {
	leader     string
	firstRound int64 // the leader's boot time at its first round
	offset     span  // cluster time minus the leader's boot time
}

func newClocks(e *evidence) clocks {
	return clocks{bootOffset: e.shareOffsets(e.bootOffsets()), terms: e.termClocks()}
}

// maxOffsetWidth is how far apart the bounds on the boot offset may be. The checkers give the nodes
// the benefit of that doubt, so wider bounds would hide violations.
const maxOffsetWidth = 20 * millisecond

// checkClocks verifies that all decisions can be placed in harness time, because other checkers pass
// over those that cannot. Missing or wide bounds are noise. Contradictory ones are not: a node may
// have answered before it decided.
func checkClocks(e *evidence, r *result) {
	offset := commonOffset(e.clocks.bootOffset)
	switch {
	case offset.empty():
		r.undecided(example("the bounds on how far the boot clock is ahead of the clients' clock contradict each other: %v ns", e.clocks.bootOffset))
	case offset.bounded() && offset.hi-offset.lo > maxOffsetWidth:
		r.noise(example("the boot clock is known only to within %v", time.Duration(offset.hi-offset.lo)))
	}
	for _, d := range slices.Concat(e.decisions, e.early) {
		_, known := e.clocks.harnessTime(d.row)
		r.Checked++
		r.Skipped += oneIf(!known)
	}
}

// shareOffsets gives every node the bounds that all nodes put on their common boot clock. If those
// contradict each other, each node keeps its own, so that the others can still be judged.
func (e *evidence) shareOffsets(own map[string]span) map[string]span {
	common := commonOffset(own)
	if !common.bounded() || common.empty() {
		return own
	}
	shared := map[string]span{}
	for _, n := range e.nodes {
		shared[n.name] = common
	}
	return shared
}

func commonOffset(offsets map[string]span) span {
	common := unbounded
	for _, offset := range offsets {
		common = common.intersect(offset)
	}
	return common
}

// bootOffsets bounds each node's boot time minus harness time, from the rows that were written
// between the start and the end of an operation.
func (e *evidence) bootOffsets() map[string]span {
	offsets := map[string]span{}
	for _, d := range slices.Concat(e.decisions, e.early) {
		if !e.tracedBeforeReply(d) {
			continue
		}
		offset, ok := offsets[d.row.Node]
		if !ok {
			offset = unbounded
		}
		offsets[d.row.Node] = offset.intersect(span{d.row.Boot - d.op.end(), d.row.Boot - d.op.start()})
	}
	return offsets
}

// tracedBeforeReply reports whether a decision's row was certainly written before its client got a
// reply. A node traces a decision before it answers, but the reply may have come from another row.
func (e *evidence) tracedBeforeReply(d *decision) bool {
	switch {
	case !d.opAnswered():
		return false
	case d.row.Kind == trace.Round && d.call.Early:
		return false // the reply did not wait for the round to close
	case d.row.Kind == trace.Early && !d.onlyCopy:
		return false // another leader may have answered first
	case d.surplus || len(e.decisionsByTag[d.call.Tag]) > 1:
		return false // another copy may have been answered first
	}
	return true
}

// termClocks bounds each term's offset. A leader reads the time of a decision before it writes the
// row, which gives a lower bound. It reads the time of a round after it has written the previous
// round's outcome, which gives an upper bound.
func (e *evidence) termClocks() map[uint64]*termClock {
	terms := map[uint64]*termClock{}
	for _, rd := range e.rounds {
		term := terms[rd.row.Term]
		if term == nil {
			term = &termClock{leader: rd.row.Node, firstRound: rd.row.Boot, offset: unbounded}
			terms[rd.row.Term] = term
		}
		term.offset = term.offset.atLeast(rd.minOffset())
		if rd.previousOutcome != nil {
			term.offset = term.offset.atMost(rd.maxOffset())
		}
	}
	for _, d := range e.early {
		if term := terms[d.row.Term]; term != nil {
			term.offset = term.offset.atLeast(d.row.At - d.row.Boot)
		}
	}
	return terms
}

// minOffset returns the lower bound that a round puts on its term's offset.
func (r *round) minOffset() int64 { return r.row.At - r.row.Boot }

// maxOffset returns the upper bound. The round must have a previousOutcome.
func (r *round) maxOffset() int64 { return r.row.At - r.previousOutcome.Boot }

// harnessTime returns when a row was written. It returns false if the bounds on the node's offset
// are missing or contradict each other.
func (c *clocks) harnessTime(r *row) (span, bool) {
	offset, ok := c.bootOffset[r.Node]
	if !ok || !offset.bounded() || offset.empty() {
		return span{}, false
	}
	return span{r.Boot - offset.hi, r.Boot - offset.lo}, true
}

// firstLeaderTime returns the most that the first term's clock read at a harness time, or
// math.MinInt64 if that is unknown. A leader can answer a peek before its first round.
func (c *clocks) firstLeaderTime(harnessTime int64) int64 {
	if len(c.terms) == 0 {
		return math.MinInt64
	}
	first := c.terms[slices.Min(slices.Collect(maps.Keys(c.terms)))]
	bootOffset, known := c.bootOffset[first.leader]
	if !known || !first.offset.bounded() {
		return math.MinInt64
	}
	return harnessTime + bootOffset.hi + first.offset.hi
}

// estimateClusterTime converts a harness time with a node's boot offset and the highest offset of
// any term. The result is no bound, and so must not decide a violation.
func (c *clocks) estimateClusterTime(node string, harnessTime int64) (int64, bool) {
	bootOffset, ok := c.bootOffset[node]
	if !ok || !bootOffset.bounded() {
		return 0, false
	}
	termOffset := int64(math.MinInt64)
	for _, term := range c.terms {
		if term.offset.bounded() {
			termOffset = max(termOffset, term.offset.lo)
		}
	}
	if termOffset == math.MinInt64 {
		return 0, false
	}
	return harnessTime + bootOffset.lo + termOffset, true
}

// appliedRows yields each row of kind applied whose harness time is known, with that time.
func (e *evidence) appliedRows() iter.Seq2[*row, span] {
	return func(yield func(*row, span) bool) {
		for _, n := range e.nodes {
			for i := range n.rows {
				r := &n.rows[i]
				at, known := e.clocks.harnessTime(r)
				if r.Kind != trace.Applied || !known {
					continue
				}
				if !yield(r, at) {
					return
				}
			}
		}
	}
}
