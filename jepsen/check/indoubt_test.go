//go:build slow

package check

import (
	"strconv"
	"testing"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
	"limitd/trace"
)

func TestOnlyAFlushExcusesASecondCharge(t *testing.T) {
	for name, tc := range map[string]struct {
		id         string
		flushed    uint8 // the charges are in namespace 0
		secondTerm uint64
		violations int64
	}{
		"resent after a flush":  {"a", 0, 2, 0},
		"without an ID":         {"", 0, 2, 1},
		"another namespace":     {"a", 1, 2, 1},
		"under the same leader": {"a", 0, 1, 1},
	} {
		e := &evidence{opByTag: map[uint64]*op{}}
		for _, tag := range []uint64{1, 2} {
			e.opByTag[tag] = &op{invoke: &history.Event{Tag: tag}, outcome: history.Info}
			e.ops = append(e.ops, e.opByTag[tag])
		}
		commit := func(term uint64, c trace.Call) {
			x := &row{Row: trace.Row{Term: term, Digest: strconv.Itoa(len(e.rounds)), Calls: []trace.Call{c}}}
			e.rounds, e.lineage = append(e.rounds, &round{row: x}), append(e.lineage, &entry{row: x})
		}
		charge := trace.Call{Op: "take", Tag: 1, Status: "ok", ID: tc.id, Algorithm: model.Throttle, Interval: 1e9, Burst: 5, Cost: 1, Allowed: true}
		commit(1, charge)
		commit(1, trace.Call{Op: "flush", Tag: 2, Status: "ok", NS: tc.flushed})
		commit(tc.secondTerm, charge)
		var r result
		if checkInDoubt(e, &r); r.violations != tc.violations {
			t.Errorf("%s: %d violations, want %d: %v", name, r.violations, tc.violations, r.Examples)
		}
	}
}
