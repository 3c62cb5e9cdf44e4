package admin

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/listing"
	"limitd/limiter/internal/state"
)

// Adjustment is the answer to adjusting a total.
type Adjustment struct {
	Adjusted bool            `json:"adjusted"` // false: the ID has done that before
	ID       string          `json:"id"`
	Key      string          `json:"key"`
	Units    int64           `json:"units"`
	Totals   []listing.Usage `json:"totals"` // that were changed
}

// Adjust changes a caller's totals, unless its ID has done that before. It replies with an [Adjustment].
//
//   - PERIOD selects the period in which that day ends, so under hour= give the day on which the
//     period began. The default, and today's date, select the present period.
//   - A missing total is created, unless it may have expired or been purged. Add the attributes for the
//     tier and the billing day if they have changed since, or if the rule lacked keep for a while.
func (a *Admin) Adjust(q *request.Adjust) (call.Reply, error) {
	who, err := a.findCaller(q.Caller)
	if err = cmp.Or(err, checkAdjustment(q)); err != nil {
		return call.Reply{}, err
	}
	answer := Adjustment{ID: q.ID, Key: policy.FormatKey(who.key), Units: q.Units, Totals: []listing.Usage{}}
	change := ledger.Adjustment{Rule: who.rule, Key: who.key, ID: q.ID, Units: q.Units, Day: q.Day}
	if earlier, used := a.ledger.AdjustedBefore(&change); used {
		if !earlier.Same {
			return call.Reply{}, call.Errorf(call.IDTaken, "ERR this ID has adjusted other units, another key or another period; nothing was changed")
		}
		return call.JSONReply(answer), nil
	}

	known := a.rules.Profile(who.rule, who.key)
	profile, err := who.policy.ProfileOf(who.rule, who.attrs, known)
	if err != nil {
		return call.Reply{}, err
	}
	change.Periods = a.rules.Bill(a.rules.LookUp(who.rule, who.key, profile)).Periods
	change.HasStartDay = profile.Day != 0
	change.Sharing = a.documents.Current().Budgets[who.rule.Budget]
	totals, keptUntil, err := a.ledger.Adjust(&change)
	if err != nil {
		return call.Reply{}, err
	}
	answer.Adjusted = true
	for i := range totals {
		answer.Totals = append(answer.Totals, a.lister.RowOfTotal(who.rule, who.key, &totals[i]))
	}
	if who.rule.Profiled() && len(known.Tier) == 0 && known.Day == 0 && profile.Day != 0 { // the listing needs the day of a new total
		a.rules.PutProfile(who.rule, who.key, policy.Profile{Month: profile.Month, Day: profile.Day}, keptUntil, state.Admin)
	}
	e := who.event(event.Adjust, q.Note)
	e.Value = q.Units
	e.Detail = fmt.Sprintf("%+d units on %s, ID %s", q.Units, cmp.Or(q.Day, a.tx.DateAt(a.tx.Now).Format(time.DateOnly)), q.ID)
	return call.JSONReply(answer), a.announce(e)
}

func checkAdjustment(q *request.Adjust) error {
	if q.Units == 0 || q.Units < -maxUnits || q.Units > maxUnits {
		return errors.New("the units must be a whole number from -2^50 to 2^50, and not 0")
	}
	if q.ID == "" {
		return errors.New("an adjustment needs an ID, such as that of its ticket")
	}
	return cmp.Or(checkID(q.ID), checkDay("period", q.Day), request.CheckNote(q.Note))
}
