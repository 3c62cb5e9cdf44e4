package admin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/record"
)

// SetPolicies replaces the document. prepared is its compiled form; see [document.Store.Accept].
func (a *Admin) SetPolicies(q *request.SetPolicies, prepared *policy.Compiled) (call.Reply, error) {
	current := a.documents.Version()
	if q.IfVersion != "" && q.IfVersion != strconv.FormatInt(current, 10) {
		return call.Reply{}, call.Errorf(call.Conflict, "ERR the policy version is %d, not %.24s; nothing was changed", current, q.IfVersion)
	}
	return a.replaceDocument(q.Text, prepared, document.PolicyVersion{User: q.User, Message: q.Message})
}

// RollBack is SetPolicies with the text of a stored version.
func (a *Admin) RollBack(q *request.RollBack, prepared *policy.Compiled) (call.Reply, error) {
	text, version, err := a.documents.Named(q.Version)
	if err != nil {
		return call.Reply{}, err
	}
	return a.replaceDocument(text, prepared, document.PolicyVersion{User: q.User, RollbackOf: version})
}

// replaceDocument makes text the next version, unless it is the current text.
func (a *Admin) replaceDocument(text []byte, prepared *policy.Compiled, v document.PolicyVersion) (call.Reply, error) {
	doc, err := a.documents.Accept(text, prepared, v.RollbackOf == 0)
	if err != nil {
		return call.Reply{}, err
	}
	before := a.documents.Current()
	if doc.Sum == before.Sum {
		return data.Int(a.documents.Version()), nil
	}
	if err := a.documents.Replace(doc, text, &v); err != nil {
		return call.Reply{}, err
	}
	if err := a.changeKeep(before.Retention(), doc.Retention()); err != nil {
		return call.Reply{}, err
	}
	if err := a.leaveBudgets(before.Document, doc.Document); err != nil {
		return call.Reply{}, err
	}
	a.extendTotals(before.Document, doc.Document)
	e := event.Event{Type: event.Policy, Value: v.Version, User: v.User, Note: v.Message, Detail: fmt.Sprint("version ", v.Version)}
	if v.RollbackOf > 0 {
		e.Detail += fmt.Sprint(", a rollback to ", v.RollbackOf)
	}
	return data.Int(v.Version), a.announce(e)
}

// changeKeep tells the ledger the old and the new keep of each scope that has either.
func (a *Admin) changeKeep(had, has map[string]int64) error {
	either := maps.Clone(had)
	maps.Copy(either, has)
	for _, scope := range slices.Sorted(maps.Keys(either)) {
		if err := a.ledger.ChangeKeep([]byte(scope), had[scope], has[scope]); err != nil {
			return err
		}
	}
	return nil
}

// leaveBudgets tells the ledger of each rule that is no longer in its budget.
func (a *Admin) leaveBudgets(before, after *policy.Document) error {
	for _, budget := range slices.Sorted(maps.Keys(before.Budgets)) {
		for _, rule := range before.Budgets[budget] {
			if next := after.RuleOf(rule.OwnScope); next != nil && next.Budget == budget {
				continue
			}
			if err := a.ledger.LeaveBudget(rule); err != nil {
				return err
			}
		}
	}
	return nil
}

// extendTotals makes the entry that replaces the document extend the stored totals of each rule whose
// keep rises, their profiles and the IDs of their adjustments. Each node does that in a scan of its table.
func (a *Admin) extendTotals(before, after *policy.Document) {
	if !a.tx.HasLedger() {
		return
	}
	had, has := before.Retention(), after.Retention()
	for _, scope := range slices.Sorted(maps.Keys(has)) {
		if has[scope] <= had[scope] {
			continue
		}
		totals, ids := a.ledger.Extend([]byte(scope), has[scope])
		a.tx.Final = append(a.tx.Final, totals)
		if r := after.ProfiledRule(scope); r != nil {
			start, end, _ := r.Billed(nil)[0].CalendarWindow(a.tx.Date())
			open := 2 * (end - start) // a period is at most that long, after a change of the billing day
			profiles := totals
			profiles.Ident = record.LastingProfileSubkey[:1]
			profiles.Expiry = a.tx.Now + open + has[scope]
			a.tx.Final = append(a.tx.Final, profiles)
		}
		a.tx.Final = append(a.tx.Final, ids)
	}
}

// GetPolicies replies with a version and its text.
func (a *Admin) GetPolicies(q *request.GetPolicies) (call.Reply, error) {
	text, version, err := a.documents.Named(q.Version)
	return data.Array(data.Int(version), data.Bulk(text)), err
}

// ListPolicies lists none for a document that does not compile, so that tools can replace it.
func (a *Admin) ListPolicies() (call.Reply, error) {
	if a.documents.Compiling() {
		return call.Reply{}, document.ErrCompiling
	}
	return call.JSONReply(a.documents.Current().Names()), nil
}

// Explain replies with a [listing.RuleState] for each rule.
func (a *Admin) Explain(q *request.Explain) (call.Reply, error) {
	p, attrs, err := a.findPolicy(q.Policy, q.Attrs)
	if err != nil {
		return call.Reply{}, err
	}
	cost, err := strconv.ParseUint(q.Cost, 10, 63)
	if err != nil {
		return call.Reply{}, fmt.Errorf("COST must be 0 or more, not %.24q", q.Cost)
	}
	rules, err := a.lister.Explain(p, attrs, int64(cost))
	return call.JSONReply(rules), err
}
