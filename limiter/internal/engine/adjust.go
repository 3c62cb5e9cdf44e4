package engine

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/ledger"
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
	q := ledger.Adjustment{Rule: rule, Key: key, ID: id, Units: units, Day: day}
	if earlier, used := r.ledger.AdjustedBefore(&q); used {
		if !earlier.Same {
			c.fail(IDTaken, "ERR this ID has adjusted other units, another key or another period; nothing was changed")
		}
		return jsonReply(answer), nil
	}
	attrs, _ := attrsOf(c.Body.Args[3+len(args):])
	known := r.profile(rule, key)
	profile, err := r.document().Policies[rule.Policy].ProfileOf(rule, attrs, known)
	if err != nil {
		return Reply{}, err
	}
	q.Periods = r.billOf(r.lookUpAs(rule, key, profile)).Periods
	q.HasStartDay = profile.Day != 0
	totals, keptUntil, err := r.ledger.Adjust(&q)
	if err != nil {
		return Reply{}, err
	}
	for i := range totals {
		row := r.totalUsage(rule, &totals[i])
		row.complete(rule, key)
		answer.Totals = append(answer.Totals, row)
	}
	if rule.Profiled() && len(known.Tier) == 0 && known.Day == 0 && profile.Day != 0 { // the listing needs the day of a new total
		r.putProfile(c, r.classOf(c), rule, r.tx.Key(record.PolicySpace, key), policy.Profile{Month: profile.Month, Day: profile.Day}, keptUntil)
	}
	r.emit(c, Event{
		Type: EventAdjust, Policy: rule.Policy, Rule: rule.Name, Key: answer.Key, Value: units, Note: note,
		Detail: fmt.Sprintf("%+d units on %s, ID %s", units, cmp.Or(day, r.date(r.tx.Now).Format(time.DateOnly)), id),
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
