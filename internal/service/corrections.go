package service

import (
	"encoding/json"
	"strings"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter"
)

// RefundCall returns the call that refunds a check. check repeats it, with its ID and its hold.
func (s *Service) RefundCall(check *limiter.Call) (limiter.Call, error) {
	if err := s.validate(check); err != nil {
		return limiter.Call{}, err
	}
	return limiter.RefundCall(check)
}

// Refund undoes a check that u has made.
func (s *Service) Refund(u *auth.User, check *limiter.Call) (limiter.Refund, error) {
	call, err := s.RefundCall(check)
	if err != nil {
		return limiter.Refund{}, err
	}
	reply, err := s.Run(u, call)
	return limiter.RefundOf(reply), err
}

// Adjust adds units, which may be negative, to a caller's totals of a day such as 2027-01-31, or of
// the present if period is empty. The same id never adjusts twice.
func (s *Service) Adjust(u *auth.User, who Caller, units int64, id, period, note string) (a limiter.Adjustment, err error) {
	q := request.Adjust{Caller: who.request(), Units: units, ID: id, Day: period, Note: note}
	reply, err := s.Run(u, command(&q))
	if err == nil {
		err = json.Unmarshal([]byte(reply.Text), &a)
	}
	details := s.auditedCaller(q.Caller)
	if err == nil {
		details = append(details, "id", id, "units", units, "period", period)
	}
	s.Audit(u, "adjust", UnchangedIf(!a.Adjusted, safeError(err)), details...)
	return a, err
}

// PurgeRequest selects what to purge. Policy may be [policy.BudgetPrefix] and the name of a budget.
// Rule and Attrs may be empty.
type PurgeRequest struct {
	Caller
	Before  string // a day such as 2027-01-31: only the totals of periods that had ended when it began
	Note    string
	Confirm bool // false: only count
	Cursor  uint64
}

// purgeTime is for how long one request goes on with further steps.
const purgeTime = 250 * time.Millisecond

// Purge removes a part of what is stored about callers. Repeat it with the cursor of its answer until
// that is 0. A step that fails may have followed others that took effect.
func (s *Service) Purge(u *auth.User, q PurgeRequest) (all limiter.Purged, err error) {
	all.Cursor = q.Cursor
	for began := time.Now(); err == nil; {
		var reply limiter.Reply
		var step limiter.Purged
		reply, err = s.Run(u, command(&request.Purge{Caller: q.request(), Before: q.Before, Cursor: all.Cursor, Remove: q.Confirm, Note: q.Note}))
		if err == nil {
			err = json.Unmarshal([]byte(reply.Text), &step)
		}
		if err == nil {
			all.Add(step)
		}
		if all.Cursor == 0 || time.Since(began) > purgeTime {
			break
		}
	}
	if removed := all.Counters+all.Totals+all.Grants+all.Overrides+all.Events > 0; q.Confirm && (removed || err != nil || q.Cursor == 0) {
		s.Audit(u, "purge", UnchangedIf(!removed, safeError(err)), s.auditedPurge(q, all, err)...)
	}
	return all, err
}

func (s *Service) auditedPurge(q PurgeRequest, done limiter.Purged, failure error) []any {
	details := []any{"counters", done.Counters, "totals", done.Totals, "grants", done.Grants, "credits", done.Credits, "overrides", done.Overrides, "events", done.Events}
	doc, _ := s.Policies()
	// Only values that have matched a key are known not to be secrets.
	matched := done.Counters+done.Totals+done.Grants+done.Overrides > 0
	if selection, err := doc.Select(q.Policy, q.Rule, q.Attrs); err == nil && matched {
		details = append(details, "policy", q.Policy, "rule", q.Rule, "caller", selection.Caller, "before", q.Before)
	} else if doc.Policies[q.Policy] != nil && failure == nil {
		details = append(details, "policy", q.Policy)
	}
	return details
}

// authorizePurge requires access to each policy whose budgets a purge includes. Any of them may have
// used a budget that is named by itself.
func authorizePurge(u *auth.User, doc *policy.Document, name, rule string) error {
	if strings.HasPrefix(name, policy.BudgetPrefix) {
		return authorizeDocument(u, auth.MayPolicy)
	}
	return authorizePolicies(u, auth.MayPolicy, doc.SharingAny(name, rule)...)
}
