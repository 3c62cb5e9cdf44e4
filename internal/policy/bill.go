package policy

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"

	"limitd/algo"
)

// bill reads the period of a rule's totals. limits are those of all tiers.
func (c *compiler) bill(r *Rule, n node, limits []algo.Limit) {
	if !n.present() {
		return
	}
	c.doc.NeedsLevel6 = true
	before := len(*n.problems)
	text := n.text()
	period, err := algo.Parse("fixed:1/" + text)
	invalid, _ := errors.AsType[*algo.ExprError](err)
	switch {
	case len(*n.problems) > before:
	case invalid != nil && hasCalendarUnit(text): // an option is wrong
		n.fail("%s", invalid.Msg)
	case err != nil || !period.Dated():
		n.fail(`%.64q is not a calendar period; write day, week, month or year, with the options of a limit, such as "month,tz=Europe/Berlin"`, text)
	case r.Keep == 0:
		n.fail(`needs keep, such as keep = "400d"`)
	default:
		r.Bill = []algo.Limit{period}
		differs := func(l algo.Limit) bool { return l.Dated() && l.Period() == period.Period() && !SamePeriods(l, period) }
		if i := slices.IndexFunc(limits, differs); i >= 0 {
			n.fail("the limit %s has other options; give bill and every limit of that unit the same zone, hour and day", limits[i])
		}
	}
}

func hasCalendarUnit(period string) bool {
	unit, _, _ := strings.Cut(period, ",")
	l, err := algo.Parse("fixed:1/" + unit)
	return err == nil && l.Dated()
}

func dated(l algo.Limit) bool { return l.Dated() }

// SamePeriods compares two calendar limits without their sizes.
func SamePeriods(a, b algo.Limit) bool {
	month, day := a.CycleStart()
	otherMonth, otherDay := b.CycleStart()
	return bytes.Equal(a.Ident(), b.Ident()) && month == otherMonth && day == otherDay
}

// SameUnit reports whether two limits follow the calendar and have the same period, such as a
// month. Their periods may begin on different days.
func SameUnit(a, b algo.Limit) bool { return a.Dated() && b.Dated() && a.Period() == b.Period() }

// checkBudgetBill refuses rules that would add to different totals of one budget.
func checkBudgetBill(r *Rule, others []*Rule, n node) {
	for _, other := range others {
		if r.Keep > 0 && other.Keep > 0 && !slices.EqualFunc(r.Bill, other.Bill, SamePeriods) {
			n.fail("rule %s counts this budget with another bill; give both the same", other.Name)
			return
		}
	}
}

// Billed returns the limits in whose periods a caller with these limits has totals, if the rule has keep.
// Limits that are not calendar limits may be among them.
func (b *Billing) Billed(limits []algo.Limit) []algo.Limit {
	switch {
	case b.Bill != nil:
		return b.Bill
	case slices.ContainsFunc(limits, dated):
		return limits
	}
	return b.Longest
}

// needsDate reports whether a caller with these limits has a yearly period, whose anchor needs a month too.
func (b *Billing) needsDate(limits []algo.Limit) bool {
	if slices.ContainsFunc(limits, algo.Limit.Yearly) {
		return true
	}
	return b.Keep > 0 && slices.ContainsFunc(b.Billed(limits), algo.Limit.Yearly)
}

// Rebilling is a tier whose totals get other periods, although its limits may not.
type Rebilling struct {
	Tier     string // "": the default
	From, To string // the periods as bill writes them, such as "day and month,tz=Europe/Berlin"
	By       string // the key that is added, changed or removed; "": the tier follows another longest period
}

// Rebills returns the tiers whose totals get other periods under the next version of the policy, which may be nil.
func (r *Rule) Rebills(next *Policy) (all []Rebilling) {
	for _, heir := range next.heirs(r) {
		if r.Keep == 0 || heir.Keep == 0 {
			continue
		}
		by := ""
		if !slices.EqualFunc(r.Bill, heir.Bill, SamePeriods) {
			by = "bill"
		} else if (r.Anchor == "") != (heir.Anchor == "") {
			by = "anchor"
		}
		for _, tier := range r.tierNames() {
			old, now := r.LimitsOf([]byte(tier)), heir.LimitsOf([]byte(tier))
			followsLongest := r.Bill == nil && !slices.ContainsFunc(slices.Concat(old, now), dated)
			from, to := r.Billed(old), heir.Billed(now)
			if (by == "bill" || r.Bill != nil || followsLongest) && !slices.Equal(r.calendars(from), heir.calendars(to)) {
				all = append(all, Rebilling{Tier: tier, From: periodsOf(from), To: periodsOf(to), By: by})
			}
		}
	}
	return all
}

// tierNames begins with "", for the default.
func (r *Rule) tierNames() []string {
	return append([]string{""}, slices.Sorted(maps.Keys(r.tiers))...)
}

func periodsOf(limits []algo.Limit) string {
	var periods []string
	for _, l := range limits {
		if _, period, _ := strings.Cut(l.String(), "/"); l.Dated() {
			periods = append(periods, period)
		}
	}
	return strings.Join(periods, " and ")
}
