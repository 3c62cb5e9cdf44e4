package rounds

import (
	"limitd/limiter/internal/call"
	"limitd/trace"
)

// traceTask notes the calls that a round has just decided for a task. Early answers get a row of
// their own at once, because the process may end before the round does.
func (l *Loop) traceTask(rd *round, t *Task, early bool) {
	if l.cfg.Trace == nil {
		return
	}
	turn, from := rd.Turn(), len(rd.traced)
	for i := t.next; i < t.upTo; i++ {
		list := &rd.traced
		if call.MetaOf(&t.calls[i]).Recalled {
			list = &rd.recalled
		}
		*list = call.AppendTraced(*list, &t.calls[i], max(1, turn.Version))
	}
	calls := rd.traced[from:]
	for i := range calls {
		calls[i].At, calls[i].Early = turn.At, early
	}
	if early {
		l.cfg.Trace(trace.Row{Kind: trace.Early, Term: turn.Term, Round: rd.number, At: turn.At, Calls: callsAt(turn.At, calls)})
	}
}

// callsAt returns the calls for a row with that time.
func callsAt(at int64, calls []trace.Call) (row []trace.Call) {
	for _, c := range calls {
		if c.At == at {
			c.At = 0
		}
		row = append(row, c)
	}
	return row
}

// traceRound notes what a round has decided, before its entry is proposed. No entry:
// there is nothing to propose.
func (l *Loop) traceRound(rd *round, entry []byte) {
	if l.cfg.Trace == nil {
		return
	}
	turn := rd.Turn()
	row := trace.Row{Kind: trace.Round, Term: turn.Term, Round: rd.number, Base: turn.Base, At: turn.At, Calls: callsAt(turn.At, rd.traced)}
	row.Recalled = rd.recalled
	if entry != nil {
		row.Digest = trace.Digest(entry)
	}
	l.cfg.Trace(row)
}

// traceOutcome notes what became of the round.
func (l *Loop) traceOutcome(rd *round, index uint64, outcome string) {
	if l.cfg.Trace != nil {
		l.cfg.Trace(trace.Row{Kind: trace.Outcome, Term: rd.Turn().Term, Round: rd.number, Index: index, Outcome: outcome})
	}
}
