package check

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
)

// requestTimeout is the nodes' limits.request_timeout, ns.
const requestTimeout = 1e9

// asyncChecks has a check for each guarantee of asynchronous durability.
var asyncChecks = []check{
	{"sync-replies", "async", "only asynchronous calls are answered early, and no other reply precedes the commit of the state that it shows", checkSyncReplies},
	{"async-loss", "async", "without a failure no early answer is lost, also in transfers, restarts by SIGTERM and upgrades", checkAsyncLoss},
	{"async-order", "async", "a leader loses only a suffix of its early answers", checkAsyncOrder},
	{"async-lease", "async", "a leader answers nothing early once a later leader has begun to decide", checkAsyncLease},
	{"async-lag", "async", "a leader answers early only while its oldest uncommitted charge is younger than max_async_lag", checkAsyncLag},
	{"async-amount", "async", "the uncommitted early charges of a limit are one call, or at most 1% of the limit", checkAsyncAmount},
	{"async-bound", "async", "an asynchronous call that cannot be answered early waits for the commit and does not fail", checkAsyncBound},
	{"async-wait", "async", "WAIT and WAITAOF succeed only after the connection's writes are committed, and fail only after a failure", checkAsyncWait},
}

// asyncChecks returns those checks if the run has asynchronous calls. Each counts all such
// calls as checked: a cluster that is being upgraded may answer none of them early. The gate
// "early" covers the other runs.
func (e *evidence) asyncChecks() (all []check) {
	calls := int64(0)
	for _, o := range e.ops {
		calls += oneIf(o.invoke.Async)
	}
	if calls == 0 && len(e.early) == 0 {
		return nil
	}
	for _, c := range asyncChecks {
		all = append(all, check{c.name, c.promise, c.says, func(e *evidence, r *result) {
			r.Checked = calls
			c.run(e, r)
		}})
	}
	return all
}

// checkSyncReplies: an early answer is of an asynchronous operation that gives nothing back.
// Any other decision of a round reaches its client only after some node has applied the round's
// entry or, if it has none, the entry that it was decided on. That the reply matches the
// committed state is for witness and local-denials to say.
func checkSyncReplies(e *evidence, r *result) {
	for _, d := range e.early {
		e.checkTag(d.row, d.call, r)
		if d.op != nil && !d.op.invoke.Async || d.writes() && d.frees() {
			r.bad(d.example(fmt.Sprintf("%v; it must wait for the commit, and was answered early", d.op)))
		}
	}
	committed := e.committedBy()
	for _, d := range e.agreed() {
		x := e.upTo(d.at())
		if d.call.Early || d.surplus || d.op == nil || d.op.typ != history.OK || d.op.lost || x == nil {
			continue
		}
		if early := committed[x.Chain] - d.op.to(); early > 0 {
			r.bad(d.example(fmt.Sprintf("%s, %d ns before any node had applied entry %d", d.op, early, x.Index)))
		}
	}
}

// checkAsyncLoss: every early charge is in an entry that took effect, unless a leader may have
// failed around it. It trusts the history's faults and health.jsonl for that. The other checks
// then show that the counts are exact, because they leave out only what was lost.
func checkAsyncLoss(e *evidence, r *result) {
	judged := int64(0)
	for _, d := range e.early {
		if !d.writes() || d.op == nil {
			continue
		}
		at, known := e.clock.harness(d.row)
		if !known || e.failureNear(at.lo, at.hi) {
			continue
		}
		judged++
		if d.lost {
			r.bad(d.example(fmt.Sprintf("%s; it was answered early and lost, although nothing failed", d.op)))
		}
	}
	r.figure("charges_without_failure", judged)
}

// checkAsyncOrder: a round that is agreed has all of its early answers, in their term. No early
// answer is kept that was given while an earlier write was pending that then was lost. That each
// entry has all effects of its calls, including their IDs, is for witness to say.
func checkAsyncOrder(e *evidence, r *result) {
	e.eachEarly(func(d *decision, pending []*decision) {
		x := d.round
		switch i := slices.IndexFunc(pending, func(p *decision) bool { return p.lost }); {
		case !x.agreed():
		case d.lost || d.row.Term != x.row.Term:
			r.bad(d.example(fmt.Sprintf("%v; it was answered early in term %d, and %s does not have it so", d.op, d.row.Term, x.row)))
		case i >= 0:
			r.bad(d.against(pending[i], fmt.Sprintf("%v; it was kept, although it was decided after %v, which was lost", d.op, pending[i].op)))
		}
	})
}

// checkAsyncLease: no early answer of a term was decided after the first round of a later
// term. The exclusive lease is what ensures that. A decision is placed by its cluster time and
// its invocation, because a pause can delay its row.
func checkAsyncLease(e *evidence, r *result) {
	c := &e.clock
	for _, d := range e.early {
		if d.op == nil {
			continue
		}
		decided := d.op.from()
		if boot, ok := c.boot[d.row.Node]; ok {
			decided = max(decided, d.row.At-c.cluster[d.row.Term].hi-boot.hi)
		}
		for term, began := range c.began {
			other, ok := c.boot[c.leader[term]]
			if late := decided - (began - other.lo); ok && term > d.row.Term && late > 0 {
				r.bad(d.example(fmt.Sprintf("%s; it was answered early in term %d, %d ns after %s had decided in term %d", d.op, d.row.Term, late, c.leader[term], term)))
				break
			}
		}
	}
}

// checkAsyncLag: for an early answer d and each early write w that was pending then,
//
//	at(d) - at(w) < max_async_lag
func checkAsyncLag(e *evidence, r *result) {
	longest := int64(0)
	e.eachEarly(func(d *decision, pending []*decision) {
		if len(pending) == 0 {
			return
		}
		lag := d.row.At - pending[0].row.At
		longest = max(longest, lag)
		if lag >= e.run.MaxAsyncLagNS {
			r.bad(d.against(pending[0], fmt.Sprintf("%v; it was answered early, although a charge had been uncommitted for %d ns", d.op, lag)))
		}
	})
	r.figure("longest_lag_ns", longest)
}

// checkAsyncAmount: for each limit that an early answer charges, with u the units of the pending
// early charges of its record,
//
//	u = 0  or  u + cost <= limit / 100
func checkAsyncAmount(e *evidence, r *result) {
	stacked := int64(0)
	e.eachEarly(func(d *decision, pending []*decision) {
		for _, p := range d.charged() {
			units := int64(0)
			for _, w := range pending {
				for _, q := range w.charged() {
					units += q.cost * oneIf(q.record == p.record)
				}
			}
			stacked += oneIf(units > 0)
			if units > 0 && units+p.cost > p.limit.Burst/100 {
				r.bad(d.example(fmt.Sprintf("%v; it was answered early with %d uncommitted units of %q, whose limit is %d", d.op, units+p.cost, p.record.Key, p.limit.Burst)))
			}
		}
	})
	r.figure("above_uncommitted_charges", stacked)
}

// charged are the parts that a decision charged.
func (d *decision) charged() (all []part) {
	for i, p := range d.parts {
		if d.writes() && p.cost > 0 && !d.paid(i) {
			all = append(all, p)
		}
	}
	return all
}

// errorReply matches an error that a node sent, unlike one of the connection.
var errorReply = regexp.MustCompile(`^[A-Z]+ `)

// checkAsyncBound: an asynchronous call that was sent to the leader and decided in a round that
// the leader saw applied gets its answer, unless it timed out. A leader that refuses such calls
// without deciding them fails availability.
func checkAsyncBound(e *evidence, r *result) {
	waited := int64(0)
	for _, d := range e.agreed() {
		o, outcome := d.op, d.round.outcome
		if o == nil || o.done == nil || !o.invoke.Async || d.call.Early || o.invoke.Node != d.row.Node || outcome == nil || outcome.Outcome != "applied" {
			continue
		}
		waited++
		if errorReply.MatchString(o.done.Error) && o.done.Time-o.from() < requestTimeout {
			r.bad(d.example(fmt.Sprintf("%s; but the leader decided it and committed entry %d", o, outcome.Index)))
		}
	}
	r.figure("waited", waited)
}

// checkAsyncWait: if WAIT or WAITAOF reports a replica, each write that it covers is in an entry
// that a node had applied before the reply. If WAITAOF reports a loss before its timeout, a call was in doubt or a leader
// may have failed since the previous one; it trusts the same as checkAsyncLoss for that. (WAIT's 0
// can also mean that there are no other voters.)
func checkAsyncWait(e *evidence, r *result) {
	committed := e.committedBy()
	confirmed, reported := int64(0), int64(0)
	for _, w := range e.ops {
		if len(w.invoke.After) == 0 || w.typ != history.OK || len(w.reply) == 0 {
			continue
		}
		if slices.Max(w.reply) == 0 {
			reported++
			timeout, _ := strconv.ParseInt(w.invoke.Cmd[len(w.invoke.Cmd)-1], 10, 64)
			inTime := w.to()-w.from() < timeout*1e6
			inDoubt := slices.ContainsFunc(w.invoke.After, func(tag uint64) bool { return e.byTag[tag].typ == history.Info })
			if inTime && !inDoubt && len(w.reply) == 2 && !e.failureNear(e.byTag[w.invoke.After[0]].from(), w.to()) {
				r.bad(Example{Says: fmt.Sprintf("%s, although nothing failed", w), Node: w.invoke.Node, Events: w.events()})
			}
			continue
		}
		for _, tag := range w.invoke.After {
			o := e.byTag[tag]
			if o.typ == history.Info || !o.changed() {
				continue
			}
			confirmed++
			x := Example{Key: o.keyName(), Node: w.invoke.Node, Events: append(o.events(), w.events()...)}
			switch d := e.effectOf(o); {
			case d == nil && !e.chargedUnder(o):
				x.Says = fmt.Sprintf("%s; but the earlier %s was lost", w, o)
				r.bad(x)
			case d != nil && committed[d.round.entry.Chain] > w.to():
				x.Says = fmt.Sprintf("%s before the commit of the earlier %s", w, o)
				r.bad(x)
			}
		}
	}
	r.figure("confirmed", confirmed)
	r.figure("reported_loss", reported)
}

// chargedUnder reports whether a lost answer repeated a charge of its ID that took effect.
func (e *evidence) chargedUnder(o *op) bool {
	repeated := slices.ContainsFunc(e.early, func(d *decision) bool { return d.op == o && d.call.Repeated })
	return repeated && slices.ContainsFunc(e.byID[model.ID{NS: uint8(o.invoke.NS), Token: o.id}], (*decision).tookEffect)
}
