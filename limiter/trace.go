package limiter

import (
	"limitd/limiter/internal/call"
	"limitd/trace"
)

// traceTask notes the calls that a round has just decided for a task. Early answers get a row of
// their own at once, because the process may end before the round does.
func (l *Limiter) traceTask(rd *round, t *task, early bool) {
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
func (l *Limiter) traceRound(rd *round, entry []byte) {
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
func (l *Limiter) traceOutcome(rd *round, index uint64, outcome string) {
	if l.cfg.Trace != nil {
		l.cfg.Trace(trace.Row{Kind: trace.Outcome, Term: rd.Turn().Term, Round: rd.number, Index: index, Outcome: outcome})
	}
}

// traceLocal notes the calls with a tag that were answered here alone at now, while
// the applied index went from index to upto.
func (l *Limiter) traceLocal(calls []Call, now int64, index, upto uint64, leading bool) {
	row := trace.Row{Kind: trace.Local, At: now, Index: index, Upto: upto, Leading: leading}
	for i := range calls {
		if calls[i].Tag != 0 {
			row.Calls = call.AppendTraced(row.Calls, &calls[i], 0)
		}
		if call.MetaOf(&calls[i]).Report > 0 {
			row.Stream = l.reports.Stream()
		}
	}
	if len(row.Calls) > 0 {
		l.cfg.Trace(row)
	}
}
