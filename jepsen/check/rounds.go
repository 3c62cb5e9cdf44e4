package check

import (
	"cmp"
	"slices"

	"limitd/trace"
)

// round gathers the rows about one round. A leader writes them in this order: any rows of early
// answers, the row of kind round when it closes the round, and the outcome.
type round struct {
	earlyRows []*row
	row       *row // of kind round; the first early row if the round was never closed
	outcome   *row // nil if the process ended first

	entry      *entry // its entry, if that is in the lineage
	resolvedAt int64  // the boot time at which the leader learned the outcome; 0 if it never did

	previous        *round // the same process's previous round, or nil
	previousOutcome *row   // the process's last outcome before it closed this round, or nil
}

// closed reports whether the leader finished deciding the round.
func (r *round) closed() bool { return r.row.Kind == trace.Round }

// readOnly reports whether the round was closed and proposed no entry.
func (r *round) readOnly() bool { return r.closed() && r.row.Digest == "" }

// agreed reports whether the round's decisions are part of the cluster's final history.
func (r *round) agreed() bool { return r.entry != nil || r.readOnly() }

// index returns the place of an agreed round in the log: that of its entry or, if it is read-only,
// that of its base.
func (r *round) index() uint64 {
	if r.entry != nil {
		return r.entry.Index
	}
	return r.row.Base
}

// resolve records that the leader knew the outcome at a boot time, unless it already did.
func (r *round) resolve(boot int64) {
	if r.resolvedAt == 0 {
		r.resolvedAt = boot
	}
}

// compareRounds orders rounds by term, number and node.
func compareRounds(a, b *round) int {
	return cmp.Or(
		cmp.Compare(a.row.Term, b.row.Term),
		cmp.Compare(a.row.Round, b.row.Round),
		cmp.Compare(a.row.Node, b.row.Node),
	)
}

// localRow is a row of local answers.
type localRow struct {
	*row
	node *nodeTrace
	pos  int // in node.rows
}

// joinRounds fills e.rounds, e.roundByDigest and e.localRows from the traces.
func (e *evidence) joinRounds() {
	for _, n := range e.nodes {
		e.joinRoundsOf(n)
	}
	slices.SortStableFunc(e.rounds, compareRounds)
}

func (e *evidence) joinRoundsOf(n *nodeTrace) {
	byNumber := map[uint64]*round{} // the rounds of the current process
	var lastOutcome *row
	for i := range n.rows {
		r := &n.rows[i]
		switch r.Kind {
		case trace.Start: // each process numbers its rounds from 1
			clear(byNumber)
			lastOutcome = nil
		case trace.Early:
			rd := e.openRound(byNumber, r)
			rd.earlyRows = append(rd.earlyRows, r)
		case trace.Round:
			rd := e.openRound(byNumber, r)
			rd.row = r
			rd.previousOutcome = lastOutcome
			if r.Digest != "" {
				e.roundByDigest[r.Digest] = rd
			}
		case trace.Applied:
			// A leader that applies its own entry knows the outcome before it writes that row.
			rd := e.roundByDigest[r.Digest]
			if rd != nil && byNumber[rd.row.Round] == rd {
				rd.resolve(r.Boot)
			}
		case trace.Outcome:
			if rd := byNumber[r.Round]; rd != nil {
				rd.outcome = r
				rd.resolve(r.Boot)
				lastOutcome = r
			}
		case trace.Local:
			e.localRows = append(e.localRows, &localRow{row: r, node: n, pos: i})
		}
	}
}

// openRound returns the unclosed round with r's number, and adds one if there is none.
func (e *evidence) openRound(byNumber map[uint64]*round, r *row) *round {
	rd := byNumber[r.Round]
	if rd == nil || rd.closed() {
		rd = &round{row: r, previous: byNumber[r.Round-1]}
		byNumber[r.Round] = rd
		e.rounds = append(e.rounds, rd)
	}
	return rd
}
