package check

import (
	"limitd/jepsen/check/model"
	"limitd/trace"
)

// staleness reports whether the version of a record that the local answer d read was older than P3
// allows, and describes the violation if so. The version must not miss:
//
//   - any change that some node had applied 2H or more before the client sent the call, because the
//     read lease would have ended by then;
//   - a refund or reset of the key that the same process had acknowledged before the client sent
//     the call, because a node catches up with those before it denies again.
//
// It may miss anything else: recent charges, which would only confirm a denial, and capacity that
// was recently freed through other nodes.
func (c *localChecker) staleness(d *decision, record model.Record, read version) (x Example, stale bool) {
	if d.op == nil {
		return Example{}, false // it is not known when the call was sent
	}
	_, later := c.e.versions().at(record, read.index())
	if len(later) == 0 {
		return Example{}, false
	}
	missed := later[0].entry
	sent := d.op.start()
	applied, known := c.appliedBy[missed.Index]
	if known && sent-applied >= c.e.maxStaleness() {
		x = d.example("%s, answered by %s alone from the state before entry %d, "+
			"which had taken effect %d ns before the client asked; two heartbeat timeouts are %d ns",
			d.op, d.row.Node, missed.Index, sent-applied, c.e.maxStaleness())
		return x.withRows(missed.row), true
	}
	for _, free := range c.ownFrees[processKey{d.row.Node, d.local.process, keyOf(record)}] {
		if free.op.end() < sent && free.round.entry.Index >= missed.Index {
			x = d.example("%s, answered by %s alone from the state before entry %d, though %s was answered through it before",
				d.op, d.row.Node, missed.Index, free.op)
			return x.withDecision(free).withRows(missed.row), true
		}
	}
	return Example{}, false
}

// latestFirstApplied returns, for each index of the lineage, a harness time by which some node had
// certainly applied the entry.
func (e *evidence) latestFirstApplied() map[uint64]int64 {
	chainAt := map[uint64]string{}
	for _, ent := range e.lineage {
		chainAt[ent.Index] = ent.Chain
	}
	times := map[uint64]int64{}
	for applied, at := range e.appliedRows() {
		if applied.Chain != chainAt[applied.Index] {
			continue // rejected or forked
		}
		earliest, ok := times[applied.Index]
		if !ok || at.hi < earliest {
			times[applied.Index] = at.hi
		}
	}
	return times
}

// processKey names a key as one process of a node sees it.
type processKey struct {
	node    string
	process int
	key     key
}

// freesByProcess returns the refunds and resets that took effect, by key and by the process that
// acknowledged them to the client. Flushes name no keys, and so are not included.
func (e *evidence) freesByProcess() map[processKey][]*decision {
	starts := e.processStarts()
	frees := map[processKey][]*decision{}
	for _, d := range e.agreed() {
		if !d.frees() || !d.tookEffect() || !d.opAnswered() {
			continue
		}
		node := d.op.invoke.Node
		process, known := answeringProcess(d.op, starts[node])
		if !known {
			continue
		}
		for _, k := range d.keys() {
			pk := processKey{node, process, k}
			frees[pk] = append(frees[pk], d)
		}
	}
	return frees
}

// processStarts returns the harness times at which each node's processes started.
func (e *evidence) processStarts() map[string][]span {
	starts := map[string][]span{}
	for _, n := range e.nodes {
		for i := range n.rows {
			if n.rows[i].Kind != trace.Start {
				continue
			}
			at, known := e.clocks.harnessTime(&n.rows[i])
			if !known {
				at = unbounded
			}
			starts[n.name] = append(starts[n.name], at)
		}
	}
	return starts
}

// answeringProcess returns which process of its node answered an operation, counted from 1. That is
// not known if the node may have restarted during the operation.
func answeringProcess(o *op, starts []span) (process int, known bool) {
	for i, started := range starts {
		if started.lo > o.end() {
			break
		}
		isRestart := i > 0
		if isRestart && started.hi > o.start() {
			return 0, false
		}
		process = i + 1
	}
	return process, process > 0
}
