package check

import (
	"slices"

	"limitd/jepsen/history"
	"limitd/trace"
)

// checkInDoubt verifies that errors are truthful and that resends are safe:
//
//   - An operation with the outcome fail never takes effect.
//   - Any other operation takes effect at most once. This settles each one that is in doubt.
//   - Every tag in a trace belongs to an operation that asked for the same thing.
//
// A correct system passes because a node reports a definite failure only if the call can no longer
// be committed, and resends a write only if its batch number or its ID makes a second copy harmless.
//
// It trusts that a leader traces each round before proposing it. Forked entries count, because they
// took effect on some node. See writesByTag for the one second charge that is excused.
func checkInDoubt(e *evidence, r *result) {
	for _, rd := range e.rounds {
		verifyTags(e, r, rd.row)
	}
	for _, local := range e.localRows {
		verifyTags(e, r, local.row)
	}
	writes := e.writesByTag()
	var charged, notCharged int64
	for _, o := range e.ops {
		if !o.tagged() {
			continue
		}
		r.Checked++
		rows := writes[o.invoke.Tag]
		switch {
		case len(rows) > 1:
			r.violation(o.example("%s; it took effect %d times", o, len(rows)).withRows(rows...))
		case o.outcome == history.Fail && len(rows) == 1:
			r.violation(o.example("%s; it took effect all the same", o).withRows(rows...))
		case o.outcome == history.Info && len(rows) == 1:
			charged++
		case o.outcome == history.Info:
			notCharged++
		}
	}
	r.setFigure("in_doubt_charged", charged)
	r.setFigure("in_doubt_not_charged", notCharged)
}

// writesByTag returns, for each tag, the round's row for each time that the call took effect.
//
// A cluster without numbered batches relies on a call's ID when it resends the call to the next
// leader. If FLUSHDB has removed the first charge and the ID meanwhile, the call is charged again.
// Only that second charge is then listed.
func (e *evidence) writesByTag() map[uint64][]*row {
	tookEffect := map[string]bool{} // by digest
	for _, ent := range slices.Concat(e.lineage, e.forked) {
		tookEffect[ent.Digest] = true
	}
	writes := map[uint64][]*row{}
	flushes := map[uint8]int{}         // by namespace: how many there have been
	flushesAtWrite := map[uint64]int{} // by tag: that count at its last write
	for _, rd := range e.rounds {
		if !tookEffect[rd.row.Digest] {
			continue
		}
		for i := range rd.row.Calls {
			c := &rd.row.Calls[i]
			parsed := parseCall(c)
			if c.Tag == 0 || !parsed.writes() {
				continue
			}
			earlier := writes[c.Tag]
			reliesOnID := c.ID != "" && !e.alwaysNumbered()
			resentToNewLeader := len(earlier) == 1 && earlier[0].Term < rd.row.Term
			flushedSince := flushesAtWrite[c.Tag] < flushes[c.NS]
			if reliesOnID && resentToNewLeader && flushedSince {
				earlier = nil
			}
			writes[c.Tag] = append(earlier, rd.row)
			if c.Op == "flush" {
				flushes[c.NS]++
			}
			flushesAtWrite[c.Tag] = flushes[c.NS]
		}
	}
	return writes
}

func verifyTags(e *evidence, r *result, in *row) {
	for i := range in.Calls {
		verifyTag(e, r, in, &in.Calls[i])
	}
}

// verifyTag verifies that a call in a row, if it has a tag, is what a client sent under that tag.
func verifyTag(e *evidence, r *result, in *row, c *trace.Call) {
	if c.Tag == 0 {
		return
	}
	o := e.opByTag[c.Tag]
	if o == nil {
		r.violation(in.example("tag %d, which no client sent", c.Tag))
		return
	}
	if len(o.keys) == 0 {
		return // a flush or an unknown command has no arguments to compare
	}
	parsed := parseCall(c)
	sameLimits := slices.Equal(o.keys, parsed.keys()) && o.asksFor(parsed.parts)
	sameOptions := c.Peek == o.peek && c.ID == o.token
	if !sameLimits || !sameOptions {
		x := o.example("%s; a node decided %s %s, cost %d, under the same tag", o, c.Op, c.Key, c.Cost)
		r.violation(x.onNode(in.Node).withRows(in))
	}
}
