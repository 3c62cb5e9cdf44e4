package engine

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// CommandAdjust takes a policy, a rule, units, an ID, a day or "", a note and attributes. It replies
// with an [Adjustment], as JSON.
const CommandAdjust = "policy.adjust"

// Adjustment is the answer to adjusting a total.
type Adjustment struct {
	Adjusted bool    `json:"adjusted"` // false: the ID has done that before
	ID       string  `json:"id"`
	Key      string  `json:"key"`
	Units    int64   `json:"units"`
	Totals   []Usage `json:"totals"` // that were changed
}

// adjusted is a total that an adjustment changes.
type adjusted struct {
	total
	limit algo.Limit
}

func (r *Round) adjust(c *Call, rule *policy.Rule, key []byte, args [][]byte) (Reply, error) {
	id, day, note := string(args[1]), string(args[2]), string(args[3])
	units, err := strconv.ParseInt(string(args[0]), 10, 64)
	if err != nil || units == 0 || units < -MaxCreditUnits || units > MaxCreditUnits {
		return Reply{}, errors.New("the units must be a whole number from -2^50 to 2^50, and not 0")
	}
	if id == "" {
		return Reply{}, errors.New("an adjustment needs an ID, such as that of its ticket")
	}
	if err := cmp.Or(checkUsedID(id), checkDay("period", day), CheckNote(note)); err != nil {
		return Reply{}, err
	}
	answer := Adjustment{ID: id, Key: policy.FormatKey(key), Units: units, Totals: []Usage{}}
	idKey, digest := r.tx.Key(record.TotalSpace, record.UsedIDKey(key, id)), digestOfUse(append(slices.Clone(key), day...), units)
	var used *record.UsedID
	r.tx.Range(idKey, func(_ []byte, v txn.Value) {
		stored, err := record.DecodeUsedID(v.Head)
		r.decoded(err)
		used = &stored
	})
	if used != nil {
		if used.Digest != digest {
			c.fail(IDTaken, "ERR this ID has adjusted other units, another key or another period; nothing was changed")
		}
		return jsonReply(answer), nil
	}
	attrs, _ := attrsOf(c.Body.Args[3+len(args):])
	k := r.tx.Key(record.TotalSpace, key)
	known := r.profile(rule, key)
	profile, err := r.document().Policies[rule.Policy].ProfileOf(rule, attrs, known)
	if err != nil {
		return Reply{}, err
	}
	totals, err := r.totalsToAdjust(rule, k, profile, day)
	if err != nil {
		return Reply{}, err
	}
	end, until := r.now+r.offset, r.now+rule.Keep
	for i := range totals {
		t := &totals[i]
		if t.Units+units < 0 {
			return Reply{}, fmt.Errorf("the total of the %s from %s is %d, so it cannot be lowered by %d; nothing was changed. Give the day of the charge as the period, and the caller's tier if it has changed",
				t.limit.Period(), dateOf(t.Start).Format(time.DateOnly), t.Units, -units)
		}
		t.add(units, 0)
		r.putTotal(c, k, &t.limit, &t.total, rule.Keep)
		row := r.totalUsage(rule, &t.total)
		row.complete(rule, key)
		var move int64 // how much later a charge can make the period end
		if t.Tentative && t.limit.Cyclic() && t.End > r.now+r.offset {
			move = 2 * t.limit.Lingers()
		}
		answer.Totals, end, until = append(answer.Totals, row), max(end, t.End+move), max(until, t.expiry+move)
	}
	r.put(c, idKey, record.Period{Kind: record.OfAdjustment, End: end}.Append(nil), record.UsedID{Digest: digest}.Append(nil), until+usedIDTTL)
	if rule.Profiled() && len(known.Tier) == 0 && known.Day == 0 && profile.Day != 0 { // the listing needs the day of a new total
		r.putProfile(c, rule, r.tx.Key(record.PolicySpace, key), policy.Profile{Month: profile.Month, Day: profile.Day}, until)
	}
	r.emit(c, Event{
		Type: EventAdjust, Policy: rule.Policy, Rule: rule.Name, Key: answer.Key, Value: units, Note: note,
		Detail: fmt.Sprintf("%+d units on %s, ID %s", units, cmp.Or(day, r.date(r.now).Format(time.DateOnly)), id),
	})
	answer.Adjusted = true
	return jsonReply(answer), nil
}

// checkDay validates an optional date.
func checkDay(name, day string) error {
	if _, err := time.Parse(time.DateOnly, day); err != nil && day != "" {
		return fmt.Errorf("the %s must be a date like 2027-01-31", name)
	}
	return nil
}

// totalsToAdjust returns the totals that a charge on a day, or now, would have added to.
func (r *Round) totalsToAdjust(rule *policy.Rule, k txn.Key, profile policy.Profile, day string) ([]adjusted, error) {
	periods := r.billOf(r.lookUpAs(rule, k.Name, profile)).Periods
	stored := r.totalsOf(k.Name)
	var own, others []adjusted
	for _, s := range stored {
		at, err := r.momentOf(day, s.limit)
		i := slices.IndexFunc(s.totals, func(t total) bool { return t.contains(at) && !t.MarksOnly })
		if err != nil || i < 0 {
			continue
		}
		l, err := r.e.limits.Parse([]byte(s.totals[i].Limit))
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(periods, func(p record.BilledLimit) bool { return sameCounter(p.Limit, l) }) {
			own = append(own, adjusted{total: s.totals[i], limit: l})
		} else {
			others = append(others, adjusted{total: s.totals[i], limit: l})
		}
	}
	switch {
	case own == nil && others != nil:
		return others, nil
	case own != nil && rule.Keep == 0:
		return own, nil
	case rule.Keep == 0:
		return nil, fmt.Errorf(`rule %s has no totals to adjust; it needs keep, such as keep = "400d"`, rule.Name)
	}
	for _, l := range periods {
		if slices.ContainsFunc(own, func(t adjusted) bool { return sameCounter(t.limit, l.Limit) }) {
			continue
		}
		if l.Cyclic() && rule.Anchor != "" && profile.Day == 0 {
			return nil, fmt.Errorf("this caller has no total on that day, and their billing day is not known; add the attribute %s", rule.Anchor)
		}
		i := slices.IndexFunc(stored, func(s series) bool { return bytes.Equal(s.limit, l.Ident()) })
		var neighbours []total
		if i >= 0 {
			neighbours = stored[i].totals
		}
		t, err := r.newTotal(k, &l.Limit, day, neighbours)
		if err != nil {
			return nil, err
		}
		if t.End-r.offset+rule.Keep > r.now { // a day may have expired before its month
			t.MarksOnly = false
			if !t.stored() || rule.Budget == "" || rule.Enforces(k.Name) { // a trial leaves the quota's limit
				t.setLimit(&l)
			}
			own = append(own, adjusted{total: t, limit: l.Limit})
		}
	}
	if own == nil {
		return nil, fmt.Errorf("the totals of that day are no longer kept; rule %s has keep = %q", rule.Name, algo.FormatDuration(rule.Keep))
	}
	return own, nil
}

// momentOf returns the date whose period a day selects under the limit with a subkey.
func (r *Round) momentOf(day string, limit []byte) (int64, error) {
	now := r.now + r.offset
	if day == "" {
		return now, nil
	}
	first, last, err := r.dayOf(day, limit)
	if err == nil && first > now {
		err = errors.New("that day has not begun; an adjustment changes an open or a closed period")
	}
	return min(last, now), err
}

// newTotal returns an empty total for a day on which a key has none. It overlaps no other period.
func (r *Round) newTotal(k txn.Key, l *algo.Limit, day string, neighbours []total) (total, error) {
	at, err := r.momentOf(day, l.Ident())
	open := r.openTotal(k, l, true)
	if err != nil || at >= open.Start {
		return open, err
	}
	start, end, _ := l.CalendarWindow(at)
	for _, other := range append(neighbours, open) {
		if other.contains(at) { // it has only the mark of a threshold
			return other, nil
		} else if other.End <= at {
			start = max(start, other.End)
		} else if other.Start > at {
			end = min(end, other.Start)
		}
	}
	return total{Total: record.Total{Start: start, End: end, Tentative: true}}, nil
}
