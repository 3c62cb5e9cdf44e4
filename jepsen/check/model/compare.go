package model

import (
	"fmt"

	"limitd/trace"
)

// Differs describes the first difference between a node's answer to a call and the model's. It
// returns "" if there is none. Any two refusals count as equal.
func (d *Decided) Differs(got *trace.Call) string {
	want := &d.Call
	gotRefusal := got.Status != "ok"
	wantRefusal := want.Status != "ok"
	switch {
	case gotRefusal != wantRefusal:
		return fmt.Sprintf("%s is answered %s, the model %s", got.Op, got.Status, want.Status)
	case gotRefusal:
		return ""
	case got.Repeated != want.Repeated:
		return fmt.Sprintf("%s under the ID %s: repeated %v, the model %v", got.Op, got.ID, got.Repeated, want.Repeated)
	case got.Paid != want.Paid:
		return fmt.Sprintf("%s under the ID %s: parts %b are not charged again, the model %b", got.Op, got.ID, got.Paid, want.Paid)
	case got.Op == "take":
		return takeDifference(got, want)
	case got.Op == "takeall":
		return takeAllDifference(got, want)
	case got.Op == "list":
		return "" // its records are not traced; the caller must compare the reply with d.List
	case got.N != want.N:
		return fmt.Sprintf("%s answers %d, the model %d", got.Op, got.N, want.N)
	}
	return ""
}

func takeDifference(got, want *trace.Call) string {
	if answerOf(got) == answerOf(want) {
		return ""
	}
	under := ""
	if got.Limit != "" {
		under = " under " + got.Limit
	}
	return fmt.Sprintf("take of %d from %d with an interval of %d ns%s: decided %+v, the model %+v",
		got.Cost, got.Burst, got.Interval, under, answerOf(got), answerOf(want))
}

func answerOf(c *trace.Call) Answer {
	return Answer{Allowed: c.Allowed, Remaining: c.Remaining, Retry: c.Retry, Reset: c.Reset, Delay: c.Delay}
}

func takeAllDifference(got, want *trace.Call) string {
	for i := range got.Parts {
		if got.Parts[i] != want.Parts[i] {
			return fmt.Sprintf("limit %d of a takeall: decided %+v, the model %+v", i+1, got.Parts[i], want.Parts[i])
		}
	}
	if got.Allowed != want.Allowed || got.Retry != want.Retry || got.N != want.N {
		return fmt.Sprintf("takeall: allowed %v, wait %d, denied by %d; the model %v, %d, %d",
			got.Allowed, got.Retry, got.N, want.Allowed, want.Retry, want.N)
	}
	return ""
}

// MayBeRefused reports whether a leader may refuse the call for a reason that the model cannot see.
// A refund to a log cuts bytes from the end of its record, and is refused until every member has
// reported that it can read such an effect.
func MayBeRefused(c *trace.Call) bool {
	return c.Op == "take" && c.Algorithm == Log && c.Cost < 0
}
