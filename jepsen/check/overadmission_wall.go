package check

import (
	"fmt"
	"maps"
	"slices"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
)

// checkOverAdmissionWall verifies the bounds of P1 from the clients' side, so it also detects a
// cluster time that runs too fast. Take a record, a limit used on it, and any interval of harness
// time, whose length plus 0.1% for drift is t. The admissions that start and end within the interval
// have at most these units, plus those that may have been freed in it:
//
//	buckets  burst + t/T
//	log      limit, if t < W
//	sliding  2*limit - 1, if t < W
//	fixed    2*limit, if t < W, because the interval can touch two windows
//
// A correct system passes because each of those admissions was decided within the interval, and all
// uncertainty counts in its favour. A charge in doubt does not count. A refund, reset or flush counts
// in full if it overlaps the interval, even if the record held less, and one in doubt never ends.
//
// It trusts only the clients and their clock, except that the traces tell which asynchronous
// operations were lost. It skips those; checkAsyncAmount and checkAsyncLoss bound them.
//
// This file collects the operations. overadmission_intervals.go searches the intervals.
func checkOverAdmissionWall(e *evidence, r *result) {
	admissions := collectAdmissions(e.ops)
	frees := collectFrees(e.ops)
	for _, record := range slices.SortedFunc(maps.Keys(admissions), compareRecords) {
		for limit, admitted := range admissions[record] {
			r.Checked += int64(len(admitted))
			u := limitUsage{key: keyOf(record), limit: limit, admissions: admitted, frees: frees.of(record)}
			if isCounter(limit) {
				u.verifyCounter(r)
			} else {
				u.verifyBucket(r)
			}
		}
	}
}

// admission is a charge that a client saw. It was decided between two harness times.
type admission struct {
	op         *op
	start, end int64
	cost       int64
}

// collectAdmissions returns the admissions by record and limit.
//
// Calls with the same ID and reply count once. Any attempt up to the first with that reply may have
// been the one that was charged, so the admission starts when the ID was first sent.
func collectAdmissions(ops []*op) map[model.Record]map[model.Limit][]admission {
	all := map[model.Record]map[model.Limit][]admission{}
	retries := newRetryFilter(ops)
	for _, o := range ops {
		if !o.admitted() || o.lost {
			continue
		}
		start := o.start()
		parts := o.parts
		if o.token != "" {
			start = retries.firstSent[o.id()]
			parts = retries.newParts(o)
		}
		for _, p := range parts {
			if p.cost <= 0 {
				continue
			}
			if all[p.record] == nil {
				all[p.record] = map[model.Limit][]admission{}
			}
			a := admission{op: o, start: start, end: o.end(), cost: p.cost}
			all[p.record][p.limit] = append(all[p.record][p.limit], a)
		}
	}
	return all
}

// retryFilter tells new charges from repeats by their replies alone.
type retryFilter struct {
	firstSent   map[model.ID]int64
	refunded    map[string]bool // by token: a refund may have taken effect at some time in the run
	seenReplies map[string]bool
	seenParts   map[string]bool
}

func newRetryFilter(ops []*op) *retryFilter {
	f := &retryFilter{
		firstSent:   map[model.ID]int64{},
		refunded:    map[string]bool{},
		seenReplies: map[string]bool{},
		seenParts:   map[string]bool{},
	}
	for _, o := range ops {
		if o.token == "" || o.verb == verbOther {
			continue
		}
		if _, sent := f.firstSent[o.id()]; !sent {
			f.firstSent[o.id()] = o.start()
		}
		if o.isRefund() && o.outcome != history.Fail {
			f.refunded[o.token] = true
		}
	}
	return f
}

// newParts records an admission with an ID, and returns those of its parts that repeat no earlier one.
func (f *retryFilter) newParts(o *op) (parts []part) {
	// A reply includes the time of its decision, so a later charge of the ID has another reply.
	reply := fmt.Sprint(o.id(), o.reply)
	if f.seenReplies[reply] {
		return nil
	}
	f.seenReplies[reply] = true
	if o.verb != verbTakeAll {
		return o.parts
	}
	// After a refund of one limit, a retry charges that one again and repeats the others' answers.
	for i, p := range o.parts {
		answer := fmt.Sprint(o.token, p.record, o.partReply(i))
		if f.seenParts[answer] && f.refunded[o.token] {
			continue
		}
		f.seenParts[answer] = true
		parts = append(parts, p)
	}
	return parts
}

// possibleFrees are the operations that may have freed capacity.
type possibleFrees struct {
	refunds map[model.Record][]*op
	resets  map[key][]*op
	flushes []*op
}

func collectFrees(ops []*op) possibleFrees {
	f := possibleFrees{refunds: map[model.Record][]*op{}, resets: map[key][]*op{}}
	for _, o := range ops {
		if o.outcome == history.Fail || o.lost {
			continue
		}
		switch {
		case o.isRefund():
			record := o.parts[0].record
			f.refunds[record] = append(f.refunds[record], o)
		case o.verb == verbReset:
			if slices.Equal(o.reply, []int64{0}) {
				continue // it found none of its keys
			}
			for _, k := range o.keys {
				f.resets[k] = append(f.resets[k], o)
			}
		case o.isFlush():
			f.flushes = append(f.flushes, o)
		}
	}
	return f
}

// of returns those that concern a record.
func (f possibleFrees) of(record model.Record) []*op {
	ops := slices.Concat(f.refunds[record], f.resets[keyOf(record)])
	for _, o := range f.flushes {
		if o.flushes(record.NS) {
			ops = append(ops, o)
		}
	}
	return ops
}
