package regional

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"limitd/trace"
)

// Result is what a checker found.
type Result struct {
	Checked    int64
	Violations []string
}

func (r *Result) require(ok bool, format string, args ...any) {
	r.Checked++
	if !ok {
		r.Violations = append(r.Violations, fmt.Sprintf(format, args...))
	}
}

// Checkers has one checker for each line of P9. No slow machine can make one fail, except that
// regional-cut-off needs one quick answer in each cut.
var Checkers = []struct {
	Name, Says string
	Check      func(*Evidence, *Result)
}{
	{"regional-share", "a non-voter's unconfirmed units on a limit never exceed the share", checkShare},
	{"regional-margin", "a local admission leaves the share, as far as the node knows", checkMargin},
	{"regional-excess", "a limit is exceeded by at most one share for each non-voter and crash", checkExcess},
	{"regional-totals", "each recorded admission is in the total of its day, once", checkTotals},
	{"regional-loss", "only a crash loses reports, and WAITAOF waits for them", checkLoss},
	{"regional-order", "a forwarded call is decided after the node's earlier admissions", checkOrder},
	{"regional-freshness", "no local admission follows an old report, a lost lease, a ban or an edit", checkFreshness},
	{"regional-cut-off", "on_error answers at once on a node that has lost its leader", checkCutOff},
	{"regional-at-leader", "no non-voter admits a call that needs the leader", checkAtLeader},
}

func ownUnits(a *admission, unconfirmed []*admission) (units int64) {
	for _, b := range unconfirmed {
		if b.Policy == a.Policy && b.User == a.User {
			units += b.Cost
		}
	}
	return units
}

func checkShare(e *Evidence, r *Result) {
	e.locals(func(a *admission, unconfirmed []*admission) {
		units, share := ownUnits(a, unconfirmed), a.terms().share()
		r.require(units <= share && slices.Contains(NonVoters, a.Node), "%v makes %d unconfirmed units, with a share of %d", a, units, share)
	})
}

func checkMargin(e *Evidence, r *Result) {
	e.locals(func(a *admission, unconfirmed []*admission) {
		left := min(a.call.Remaining, a.terms().limit-used(a.Policy, e.known(a, a.row.Index), a.at)-ownUnits(a, unconfirmed))
		r.require(left >= a.terms().share(), "%v leaves %d units, with a share of %d", a, left, a.terms().share())
	})
}

// checkExcess judges each version's admissions on their own, as P1 does. What a crash or an edit
// found unconfirmed is left out, because checkShare bounds it.
func checkExcess(e *Evidence, r *Result) {
	for _, all := range e.byKey {
		byVersion := map[uint64][]charge{}
		for _, a := range all {
			if !a.crashed && (a.charged || a.ID == "") {
				byVersion[a.call.Policy] = append(byVersion[a.call.Policy], charge{a.at, a.Cost})
			}
		}
		for _, a := range all {
			t, units := a.terms(), used(a.Policy, byVersion[a.call.Policy], a.at)
			r.require(units <= t.limit+int64(len(NonVoters))*t.share(), "with %v, %d units are admitted under a limit of %d and a share of %d", a, units, t.limit, t.share())
			if !a.local() {
				units = used(a.Policy, e.known(a, a.row.Base), a.at) + a.Cost
				r.require(units <= t.limit, "the leader admits %v, which makes %d recorded units under a limit of %d", a, units, t.limit)
			}
		}
	}
}

func checkTotals(e *Evidence, r *Result) {
	tags, ids, doubtful := map[uint64]bool{}, map[string]bool{}, map[key]int64{}
	for _, a := range e.all {
		tags[a.Tag], ids[a.ID] = true, a.ID != ""
	}
	for _, o := range e.Ops {
		if o.Kind == kindCheck && o.Allowed && !o.Degraded {
			r.require(tags[o.Tag] || ids[o.ID], "call %d is admitted without a report or an entry", o.Tag)
		}
		if o.Kind == kindCheck && !o.OK && e.untraced && e.decided[o.Tag] == nil {
			doubtful[key{o.Policy, o.User}] += o.Cost
		}
	}
	for _, o := range e.Ops {
		if o.Kind != kindTotals {
			continue
		}
		var applied uint64
		for i := 0; i < len(e.rows) && e.rows[i].Boot < o.Sent; i++ {
			if e.rows[i].Kind == trace.Applied && e.rows[i].Node == o.Node {
				applied = e.rows[i].Index
			}
		}
		least, most := map[string]int64{}, map[string]int64{}
		for _, a := range e.all {
			if (a.charged || a.tied) && a.Policy == o.Policy && a.at/day == o.Day {
				most[a.User] += a.Cost
				if a.index < applied && !a.tied {
					least[a.User] += a.Cost
				}
			}
		}
		users := maps.Clone(most)
		maps.Copy(users, o.Totals)
		for user := range users {
			total, upTo := o.Totals[user], most[user]+doubtful[key{o.Policy, user}]
			r.require(least[user] <= total && total <= upTo, "the total of %s, u=%s on day %d is %d, want %d to %d", o.Policy, user, o.Day, total, least[user], upTo)
		}
	}
}

func checkLoss(e *Evidence, r *Result) {
	e.locals(func(a *admission, _ []*admission) {
		r.require(a.index != never || a.crashed, "%v is lost without a crash", a)
	})
	e.afterLocals(func(o *Op, earlier []*admission) {
		if o.Kind == kindWait && o.OK && len(earlier) > 0 {
			a := earlier[len(earlier)-1]
			r.require(a.index != never && e.entries[a.index].Boot <= o.Done, "WAITAOF %d succeeds before %v is recorded", o.Tag, a)
		}
	})
}

func checkOrder(e *Evidence, r *Result) {
	e.afterLocals(func(o *Op, earlier []*admission) {
		var a *admission
		for _, b := range earlier {
			if o.Kind == kindAdmin || o.Kind == kindCheck && b.Policy == o.Policy && b.User == o.User {
				a = b
			}
		}
		rows := e.decided[o.Tag]
		if a == nil || !o.OK || o.Degraded || len(rows) == 0 {
			return
		}
		last := rows[len(rows)-1]
		if last.Kind == trace.Round {
			r.require(a.index <= max(last.Base, e.indexOf[last.Digest]), "%s %d is decided before %v is recorded", o.Kind, o.Tag, a)
		}
	})
}

func checkFreshness(e *Evidence, r *Result) {
	changes := slices.DeleteFunc(slices.Clone(e.Ops), func(o Op) bool { return o.Kind != kindCut && (!o.OK || o.Kind != kindEdit && o.Kind != kindBan) })
	bound := 2 * int64(e.Heartbeat) // of P3
	e.locals(func(a *admission, unconfirmed []*admission) {
		age := time.Duration(a.Sent - unconfirmed[0].row.Boot)
		r.require(age < e.Heartbeat, "%v is admitted while %v has been unconfirmed for %s", a, unconfirmed[0], age)
		for _, o := range changes {
			if o.Kind == kindCut && o.Node == a.Node {
				r.require(a.Sent < o.Sent+bound || a.row.Boot > o.Done, "%v is admitted %s after its node was cut off", a, time.Duration(a.Sent-o.Sent))
			}
			if o.Kind == kindBan && o.User == a.User || o.Kind == kindEdit && o.Version > a.call.Policy {
				applied := slices.ContainsFunc(e.decided[o.Tag], func(row *trace.Row) bool { return e.indexOf[row.Digest] > 0 && e.indexOf[row.Digest] <= a.row.Index })
				r.require(!applied && a.Sent < o.Done+bound, "%v ignores %s %d, which was answered %s earlier", a, o.Kind, o.Tag, time.Duration(a.Sent-o.Done))
			}
		}
	})
}

// leaderLost is the number of heartbeats after which Raft has given up a silent leader.
const leaderLost = 3

// checkCutOff requires the quickest answer to take less than the 200 ms that a voter waits for a leader.
func checkCutOff(e *Evidence, r *Result) {
	for _, cut := range e.Ops {
		var took []time.Duration
		for i := 0; cut.Kind == kindCut && i < len(e.Ops); i++ {
			o := &e.Ops[i]
			if o.Kind == kindCheck && o.Node == cut.Node && o.Sent > cut.Sent+leaderLost*int64(e.Heartbeat) && o.Done < cut.Done {
				r.require(o.OK && (o.Degraded || !o.Allowed), "on_error does not answer call %d at %s, which is cut off", o.Tag, o.Node)
				took = append(took, time.Duration(o.Done-o.Sent))
			}
		}
		if len(took) >= 5 {
			r.require(slices.Min(took) < 150*time.Millisecond, "%s is cut off, and its quickest of %d answers takes %s", cut.Node, len(took), slices.Min(took))
		}
	}
}

func checkAtLeader(e *Evidence, r *Result) {
	for _, o := range e.Ops {
		if o.Kind == kindLeader && o.OK && slices.Contains(NonVoters, o.Node) {
			local := slices.ContainsFunc(e.decided[o.Tag], func(row *trace.Row) bool { return row.Node == o.Node && callOf(row, o.Tag).Allowed })
			r.require(!local, "%s admits call %d, of the kind %s", o.Node, o.Tag, o.Policy)
		}
	}
}

// Figures counts what the run has reached.
func (e *Evidence) Figures() map[string]int64 {
	f := map[string]int64{}
	count := func(name string, reached bool) {
		if reached {
			f[name]++
		}
	}
	for _, o := range e.Ops {
		count("operations", o.Tag != 0)
		count("degraded", o.Degraded)
	}
	for _, a := range e.all {
		count("admitted_locally", a.local())
		count("admitted_by_leader", !a.local())
		count("lost", a.index == never)
		count("admitted_again", a.index != never && !a.charged)
		count("recorded_past_limit", a.local() && a.charged && used(a.Policy, e.known(a, a.index), a.arrival) > a.terms().limit)
		count("recorded_in_later_window", a.local() && a.charged && e.entries[a.index].T/window > a.at/window)
	}
	return f
}
