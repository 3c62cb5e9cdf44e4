package engine

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// A total is stored under its period's end and its limit's subkey. The periods of a billing cycle
// depend on the one before, so for them the totals are the authority: they outlast the counter.
// A total that an adjustment or a budget's trial has opened is tentative: no counter follows it, and
// the first charge to the counter moves it to the counter's period.

// maxTotal is where a total saturates.
const maxTotal = 1 << 62

// total is a [record.Total] with its expiry, which is 0 until it is stored.
type total struct {
	record.Total
	expiry int64
}

func (t total) stored() bool { return t.expiry != 0 }

// add adds units, of which credits have paid for some. Either may be negative.
func (t *total) add(units, credits int64) {
	t.Units, t.Credits = max(0, t.Units+min(units, maxTotal-t.Units)), max(0, t.Credits+credits)
}

func (t *total) setLimit(l *record.BilledLimit) {
	t.Limit, t.Legacy, t.Unlimited, t.MarksOnly = l.String(), false, l.Unlimited, false
}

// totalSubkey is valid until the next call.
func (r *Round) totalSubkey(kind record.PeriodKind, end int64, l *algo.Limit) []byte {
	r.subkey = record.Period{Kind: kind, End: end, Limit: l.Ident()}.Append(r.subkey[:0])
	return r.subkey
}

func (r *Round) totalAt(k txn.Key, subkey []byte) (t total) {
	t.Total, t.expiry = load(r, &r.tx, k, subkey, record.DecodeTotal)
	return t
}

// lastPeriod returns the subkey of a key's latest period under a limit that has begun; after a correction
// of the date, not all have. Its End is 0 if there is none.
func (r *Round) lastPeriod(k txn.Key, l *algo.Limit, tentative bool) (last record.Period) {
	if mutant.On("period-forgotten") {
		return last
	}
	r.tx.Range(k, func(subkey []byte, v txn.Value) {
		p, ok := record.DecodePeriod(subkey)
		if !ok || !bytes.Equal(p.Limit, l.Ident()) {
			return
		}
		t, err := record.PeekTotal(v.Head)
		r.decoded(err)
		if t.Start <= r.now+r.offset && (tentative || !t.Tentative) && (p.End > last.End || p.End == last.End && p.Kind == record.OfTotal) {
			last.Kind, last.End = p.Kind, p.End
		}
	})
	return last
}

// viewCycle is view for a billing cycle of a rule. A counter that was reset or never charged continues
// from the key's last total, so that a new billing day cannot end that period early.
func (r *Round) viewCycle(k txn.Key, l *algo.Limit, tentative bool, fn func(algo.State)) {
	var end int64
	subkey := r.identOf(k, l)
	r.tx.View(k, subkey, func(v txn.Value) {
		s := algo.State{Head: v.Head}
		end = s.WindowEnd()
		if end > r.now+r.offset {
			fn(s)
		}
	})
	if end > r.now+r.offset {
		return
	}
	if last := r.lastPeriod(r.tx.Key(record.TotalSpace, k.Name), l, tentative); last.End > end {
		fn(algo.UnusedUntil(last.End))
		return
	}
	r.tx.View(k, subkey, func(v txn.Value) { fn(algo.State{Head: v.Head}) })
}

// openTotal returns a key's total of the present period under a calendar limit, or a new one,
// which may be tentative.
func (r *Round) openTotal(k txn.Key, l *algo.Limit, tentative bool) total {
	date := r.now + r.offset
	start, end, _ := l.CalendarWindow(date)
	if t := r.totalAt(k, r.totalSubkey(record.OfTotal, end, l)); t.stored() && !(r.backdated && l.Cyclic() && t.Start > date) {
		return t
	}
	if !l.Cyclic() {
		return total{Total: record.Total{Start: start, End: end, Tentative: tentative}}
	}
	var last total
	if p := r.lastPeriod(k, l, true); p.End != 0 {
		last = r.totalAt(k, r.totalSubkey(p.Kind, p.End, l))
		if last.End > date && p.Kind == record.OfTotal {
			return last
		}
	}
	var p algo.Period
	r.viewCycle(r.tx.Key(record.PolicySpace, k.Name), l, tentative, func(s algo.State) { p = l.PeriodAt(s, r.now, r.offset) })
	if r.totalAt(k, r.totalSubkey(record.OfTotal, p.End, l)).stored() { // the counter is from a later date
		p.Start, p.End = start, end
	}
	p.Start = max(p.Start, min(last.End, date))
	if last.stored() && last.End <= date && date < r.endAfter(&last) {
		p.Start = last.End
	}
	return total{Total: record.Total{Start: p.Start, End: p.End, Tentative: tentative}}
}

// confirmedTotal is openTotal for a charge to the key's counter.
func (r *Round) confirmedTotal(c *Call, k txn.Key, l *algo.Limit) total {
	t := r.openTotal(k, l, false)
	if !t.Tentative {
		return t
	}
	for _, kind := range []record.PeriodKind{record.OfTotal, record.OfLastPeriod} {
		if subkey := r.totalSubkey(kind, t.End, l); r.totalAt(k, subkey).stored() {
			r.remove(c, k, subkey)
		}
	}
	t.Tentative = false
	t.setLimit(&record.BilledLimit{Limit: *l})
	end := r.period(r.tx.Key(record.PolicySpace, k.Name), l).End
	followed := r.backdated && slices.ContainsFunc(r.totalsUnder(k.Name, l), func(later total) bool { return later.End > t.End })
	if l.Cyclic() && !followed && !r.totalAt(k, r.totalSubkey(record.OfTotal, end, l)).stored() {
		t.End, t.expiry = end, t.expiry+max(0, end-t.End)
	}
	r.putUnbounded(c, k, r.totalSubkey(record.OfTotal, t.End, l), r.encodeTotal(&t, l), t.expiry)
	return t
}

// postedTotal returns the total that a charge has added to, also if it has moved since. It is not stored if it was purged.
func (r *Round) postedTotal(k txn.Key, p *record.Posted) total {
	if t := r.totalAt(k, p.Append(nil)); t.Epoch == p.Epoch {
		return t
	}
	for _, s := range r.totalsOf(k.Name) {
		if i := slices.IndexFunc(s.totals, func(t total) bool { return t.Epoch == p.Epoch }); i >= 0 && bytes.Equal(s.limit, p.Limit) {
			return s.totals[i]
		}
	}
	return total{}
}

// endAfter is the end of the period after that of a total, if the billing day stays the same.
func (r *Round) endAfter(t *total) int64 {
	l, err := r.e.limits.Parse([]byte(t.Limit))
	if err != nil || !l.Dated() {
		return t.End
	}
	return l.EndAfter(t.End)
}

// encodeTotal returns a total in the layout of the feature level. It is valid until r.next is used again.
func (r *Round) encodeTotal(t *total, l *algo.Limit) []byte {
	stored := t.Total
	if !r.hasLedger() {
		stored.Legacy = true
		if stored.Unlimited {
			stored.Limit = l.Resized(record.LegacyUnlimited)
		}
	}
	r.next = stored.Append(r.next[:0])
	return r.next
}

// putTotal stores a total for at least keep after its period. Only a new one can lack room.
func (r *Round) putTotal(c *Call, k txn.Key, l *algo.Limit, t *total, keep int64) {
	isNew := !t.stored()
	t.expiry = max(t.expiry, t.End-r.offset+keep)
	if !isNew && !mutant.On("total-stops-when-full") {
		r.putUnbounded(c, k, r.totalSubkey(record.OfTotal, t.End, l), r.encodeTotal(t, l), t.expiry)
	} else {
		r.put(c, k, r.totalSubkey(record.OfTotal, t.End, l), r.encodeTotal(t, l), t.expiry)
	}
	r.keepPeriod(c, k, l, t, keep)
}

// keepPeriod makes a billing period outlast its total for as long as the next one depends on it.
func (r *Round) keepPeriod(c *Call, k txn.Key, l *algo.Limit, t *total, keep int64) {
	if l.Cyclic() && keep < l.Lingers() && r.hasLedger() {
		last := total{Total: record.Total{Start: t.Start, End: t.End, Limit: t.Limit, Tentative: t.Tentative}}
		value, subkey := r.encodeTotal(&last, l), r.totalSubkey(record.OfLastPeriod, t.End, l)
		stored, _, found := r.tx.Get(k, subkey)
		if !found || !t.Tentative && !bytes.Equal(stored, value) { // a tentative total must not replace a confirmed period
			r.putUnbounded(c, k, subkey, value, t.End-r.offset+l.Lingers())
		}
	}
}

// extendTotals makes the entry that replaces the document extend the stored totals of each rule whose
// keep rises, their profiles and the IDs of their adjustments.
func (r *Round) extendTotals(before, after *policy.Document) {
	if !r.hasLedger() || mutant.On("keep-not-extended") {
		return
	}
	extend := func(prefix []byte, kind byte, by int64) {
		r.final = append(r.final, fsm.Effect{Op: fsm.OpExtend, NS: record.TotalSpace, Key: prefix, Ident: []byte{kind}, Expiry: by})
	}
	had, has := before.Retention(), after.Retention()
	for _, scope := range slices.Sorted(maps.Keys(has)) {
		if has[scope] > had[scope] {
			extend([]byte(scope), byte(record.OfTotal), has[scope]-r.offset)
			if rule := after.ProfiledRule(scope); rule != nil {
				start, end, _ := rule.Longest[0].CalendarWindow(r.now + r.offset)
				open := 2 * (end - start) // a period is at most that long, after a change of the billing day
				extend([]byte(scope), record.LastingProfileSubkey[0], r.now+open+has[scope])
			}
			extend(record.UsedIDKey([]byte(scope), ""), byte(record.OfAdjustment), has[scope]+usedIDTTL-r.offset)
		}
	}
}

// series is the totals of a key under one limit, in the order of their periods.
type series struct {
	limit  []byte // its subkey
	totals []total
}

// totalsOf returns all totals of a key.
func (r *Round) totalsOf(key []byte) (all []series) {
	r.tx.Range(r.tx.Key(record.TotalSpace, key), func(subkey []byte, v txn.Value) {
		p, ok := record.DecodePeriod(subkey)
		if !ok || p.Kind != record.OfTotal {
			return
		}
		t, err := record.DecodeTotal(v.Head)
		r.decoded(err)
		i, known := slices.BinarySearchFunc(all, p.Limit, func(s series, limit []byte) int { return bytes.Compare(s.limit, limit) })
		if !known {
			all = slices.Insert(all, i, series{limit: bytes.Clone(p.Limit)})
		}
		all[i].totals = append(all[i].totals, total{Total: t, expiry: v.Expiry})
	})
	for _, s := range all {
		slices.SortFunc(s.totals, func(a, b total) int { return cmp.Compare(a.End, b.End) })
		r.listed += len(s.totals) / 4
	}
	return all
}

// totalsUnder returns a key's totals under one limit.
func (r *Round) totalsUnder(key []byte, l *algo.Limit) []total {
	for _, s := range r.totalsOf(key) {
		if bytes.Equal(s.limit, l.Ident()) {
			return s.totals
		}
	}
	return nil
}

// previous returns the total of the period just before the present one, or nil.
func (r *Round) previous(s *series) *total {
	date := r.now + r.offset
	open := slices.IndexFunc(s.totals, func(t total) bool { return t.End > date })
	if open < 0 {
		open = len(s.totals)
	}
	if open == 0 {
		return nil
	}
	t := &s.totals[open-1]
	if open < len(s.totals) && s.totals[open].Start == t.End || date < r.endAfter(t) {
		return t
	}
	return nil
}

// dayOf returns the first and the last moment of a day like 2027-01-31, in the zone of the limit with
// a subkey. Where the clocks change at midnight, neither is at that hour.
func (r *Round) dayOf(day string, limit []byte) (first, last int64, err error) {
	id, badLimit := algo.ReadIdent(limit)
	date, badDay := time.Parse(time.DateOnly, day)
	zone, badZone := algo.LoadZone(id.Zone)
	days, err := r.e.limits.Parse([]byte("fixed:1/day,tz=" + id.Zone))
	if err = cmp.Or(badLimit, badDay, badZone, err); err != nil {
		return 0, 0, err
	}
	first, end, _ := days.CalendarWindow(nanoseconds(time.Date(date.Year(), date.Month(), date.Day(), 12, 0, 0, 0, zone)))
	return first, end - 1, nil
}

// nanoseconds is UnixNano for any date. It saturates.
func nanoseconds(t time.Time) int64 { return max(-forever, int64(t.Sub(time.Unix(0, 0)))) }

func (t *total) contains(date int64) bool { return t.Start <= date && date < t.End }
