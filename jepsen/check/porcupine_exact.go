package check

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/anishathalye/porcupine"

	"limitd/jepsen/check/model"
)

// Porcupine's model "exact" judges the agreed decisions of one key, with their cluster times but
// without their order. It accepts an order in which time never goes back, and each decision equals
// that of package model. It starts from an empty key, so it can judge only a prefix of the history.

// The prefix ends before it would exceed one of these.
const (
	maxExactOps         = 1500
	maxExactConcurrency = 12
)

// exactState is the state of a key after a decision. Porcupine backtracks, so it is never modified.
type exactState struct {
	records keyView
	at      int64  // the cluster time of the decision
	text    string // both of the above, in a form that is equal for equivalent states
}

// exactInput is an operation for exactModel.
type exactInput struct {
	*decision
	gaveReply bool // the client's reply is certainly this decision's
}

var exactModel = porcupine.Model{
	Init: func() any { return exactState{} },
	Step: func(state, input, _ any) (bool, any) {
		next, possible := state.(exactState).step(input.(exactInput))
		return possible, next
	},
	Equal: func(a, b any) bool { return a.(exactState).text == b.(exactState).text },
	Hash: func(state any) uint64 {
		h := fnv.New64a()
		h.Write([]byte(state.(exactState).text))
		return h.Sum64()
	},
	DescribeOperation: func(input, _ any) string {
		in := input.(exactInput)
		return fmt.Sprintf("%s: at %d allowed %v, reset in %d ns", in.op, in.row.At, in.call.Allowed, in.call.Reset)
	},
	DescribeState: func(state any) string { return state.(exactState).text },
}

// step returns the state after a decision, and whether the decision is possible in state s.
func (s exactState) step(in exactInput) (next exactState, possible bool) {
	const idTTL = 0 // keys that are used with IDs are not judged
	now := in.row.At
	if now < s.at {
		return s, false
	}
	want, err := model.Decide(in.call, now, idTTL, s.records)
	if err != nil || want.Differs(in.call) != "" {
		return s, false
	}
	// The records of a list are not traced, so they are taken from the reply.
	if in.op.verb == verbList && in.gaveReply && !in.op.listsExactly(want.List) {
		return s, false
	}
	return s.after(want.Change, now), true
}

// after returns the state with a change applied at now.
func (s exactState) after(change model.Change, now int64) exactState {
	next := exactState{records: s.records, at: now, text: fmt.Sprint(now)}
	if len(change.States) > 0 {
		next.records = keyView{}
		maps.Copy(next.records, s.records)
		maps.Copy(next.records, change.States)
	}
	for _, record := range slices.SortedFunc(maps.Keys(next.records), compareRecords) {
		next.text += fmt.Sprintf(" %s %s", record.Kind, record.Kind.Text(next.records[record], now))
	}
	return next
}

// exactOperations returns the first agreed decisions of a key as input for exactModel. It returns
// none if a call without an operation changed the key, because that cannot be placed in time.
func (e *evidence) exactOperations(k key) []porcupine.Operation {
	var ops []porcupine.Operation
	for _, d := range e.agreed() {
		if d.firstKey() != k {
			continue
		}
		if d.op == nil {
			if d.writes() {
				return nil
			}
			continue
		}
		onlyCopy := len(e.decisionsByTag[d.call.Tag]) == 1 && !d.op.lost
		ops = append(ops, porcupine.Operation{
			Input:    exactInput{decision: d, gaveReply: d.opAnswered() && onlyCopy},
			Call:     d.op.start(),
			Return:   e.latestDecisionTime(d),
			Metadata: d.op,
		})
	}
	slices.SortStableFunc(ops, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	ops = searchablePrefix(ops)
	assignLanes(ops)
	return ops
}

// latestDecisionTime returns the harness time by which d had been decided. That is the end of its
// operation or, if the client did not get this answer, the time of its row where that is known.
func (e *evidence) latestDecisionTime(d *decision) int64 {
	if d.opAnswered() && !d.surplus {
		return d.op.end()
	}
	writtenAt, known := e.clocks.harnessTime(d.row)
	if !known {
		return d.op.end()
	}
	return max(writtenAt.hi, d.op.start())
}

// searchablePrefix returns the longest prefix within maxExactOps and maxExactConcurrency. It cuts
// only where no operation is open, so that none that it drops can precede one that it keeps.
func searchablePrefix(ops []porcupine.Operation) []porcupine.Operation {
	cut := 0
	var openUntil []int64
	for i, o := range ops {
		openUntil = slices.DeleteFunc(openUntil, func(end int64) bool { return end < o.Call })
		if len(openUntil) == 0 {
			cut = i
		}
		openUntil = append(openUntil, o.Return)
		if len(openUntil) > maxExactConcurrency || i >= maxExactOps {
			return ops[:cut]
		}
	}
	return ops
}

// assignLanes sets each ClientId, a lane in porcupine's diagram, so that no lane has an overlap.
func assignLanes(ops []porcupine.Operation) {
	var busyUntil []int64 // by lane
	for i := range ops {
		lane := slices.IndexFunc(busyUntil, func(end int64) bool { return end < ops[i].Call })
		if lane < 0 {
			lane = len(busyUntil)
			busyUntil = append(busyUntil, 0)
		}
		busyUntil[lane] = ops[i].Return
		ops[i].ClientId = lane
	}
}
