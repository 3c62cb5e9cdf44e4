package policy

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// BudgetPrefix, followed by the name of a budget, stands in for a policy in a [Selection].
const BudgetPrefix = "@"

// Selection is a set of keys: those of a policy or a rule, which need not exist any more, or the part
// of them that has some values.
type Selection struct {
	Budgets []string // whose keys it includes
	Caller  string   // the values as a printed key, or ""
	Unknown string   // a sentence on a name that the document lacks, or ""

	prefixes    [][]byte
	values      []wanted
	wholePolicy bool
}

// wanted is an attribute of a selected key. It has the value as the policy reads it now, or as it was printed.
type wanted struct {
	name               string
	canonical, printed string
}

// Select returns the keys of a policy, or of one of its rules, that have all the attributes. They may
// be a printed key. The errors repeat no argument, which may be a misplaced secret.
func (d *Document) Select(name, rule string, attrs []Attr) (*Selection, error) {
	budget, isBudget := strings.CutPrefix(name, BudgetPrefix)
	s, p := &Selection{Budgets: []string{}}, d.Policies[name]
	switch {
	case !ValidName(budget) || rule != "" && !ValidName(rule):
		return nil, fmt.Errorf("that is not the name of a policy, a rule or a budget; %s", NameRule)
	case isBudget && rule != "":
		return nil, errors.New("a budget has no rules; give only its name and attributes")
	case isBudget:
		s.Budgets = append(s.Budgets, budget)
		if rules := d.Budgets[budget]; rules != nil {
			p = d.Policies[rules[0].Policy]
		}
	case rule == "":
		s.wholePolicy = true
		s.prefixes = append(s.prefixes, appendField(nil, []byte(name)))
	default:
		s.prefixes = append(s.prefixes, scope(name, rule))
	}
	for i := 0; p != nil && !isBudget && i < len(p.Rules); i++ {
		if r := p.Rules[i]; r.Budget != "" && (rule == "" || r.Name == rule) && !slices.Contains(s.Budgets, r.Budget) {
			s.Budgets = append(s.Budgets, r.Budget)
		}
	}
	for _, budget := range s.Budgets {
		s.prefixes = append(s.prefixes, scope("", budget))
		for _, r := range d.Budgets[budget] { // where it is not enforced, a rule counts the budget on its own
			s.prefixes = append(s.prefixes, r.OwnScope)
		}
	}
	if p == nil {
		s.Unknown = "the document has no policy or budget of that name, so only what an earlier version stored can match"
	} else if _, err := p.Rule(rule); rule != "" && err != nil {
		s.Unknown = "the policy has no rule of that name, so only what an earlier version stored can match"
	}
	if err := s.read(p, attrs); err != nil {
		return nil, err
	}
	return s, nil
}

// read adds the values that keys must have. p may be nil.
func (s *Selection) read(p *Policy, args []Attr) error {
	var attrs []Attr
	for _, a := range args {
		if parts := SplitKey(string(a.Name) + "=" + string(a.Value)); len(parts) > 1 && !bytes.HasPrefix(a.Value, literalMark) && p.mayBeKey(parts) {
			attrs = append(attrs, parts...)
		} else {
			attrs = append(attrs, a)
		}
	}
	printed := scope("", "")
	for _, a := range attrs {
		text, _, marked := readText(a.Value)
		literal := value{text: text, short: !marked && isShortened(text)}
		v := literal
		if p != nil && p.TypeOf(string(a.Name)) != "" {
			var err error
			if v, err = p.attrs[p.index[string(a.Name)]].readPrinted(new([]byte), a.Value); err != nil {
				return fmt.Errorf("attribute %s: %w", a.Name, err)
			}
		}
		if p != nil && !slices.Contains(p.KeyAttributes(), string(a.Name)) {
			s.Unknown = cmp.Or(s.Unknown, "no rule of the policy counts by one of these attributes, so only keys of an earlier version can match")
		}
		if v.subnet {
			s.Unknown = cmp.Or(s.Unknown, "a range does not select the addresses in it; give one address, or name.net=range for a rule that counts by subnet")
		}
		s.values = append(s.values, wanted{name: string(a.Name), canonical: string(v.appendField(nil)[1:]), printed: string(literal.appendField(nil)[1:])})
		printed = v.appendField(appendField(printed, a.Name))
	}
	if attrs != nil {
		s.Caller = FormatKey(printed)
	}
	return nil
}

// mayBeKey tells a whole key in one argument from a value with a space. p may be nil.
func (p *Policy) mayBeKey(parts []Attr) bool {
	return p == nil || p.TypeOf(string(parts[0].Name)) == "" || slices.ContainsFunc(p.Rules, func(r *Rule) bool { return r.keyedBy(parts) })
}

// Selects reports whether a key is in the set.
func (s *Selection) Selects(key []byte) bool {
	if !slices.ContainsFunc(s.prefixes, func(prefix []byte) bool { return bytes.HasPrefix(key, prefix) }) {
		return false
	}
	if s.values == nil {
		return true
	}
	fields := keyFields(key)
	return !slices.ContainsFunc(s.values, func(w wanted) bool {
		for i := 2; i+1 < len(fields); i += 2 {
			if fields[i] == w.name && (fields[i+1] == w.canonical || fields[i+1] == w.printed) {
				return false
			}
		}
		return true
	})
}

// SelectsPrinted is Selects for the names and the printed key of an event. A selection of a caller under a
// whole policy also has the events of their bans under all policies.
func (s *Selection) SelectsPrinted(policy, rule, key string) bool {
	named := scope(policy, strings.TrimPrefix(rule, BudgetPrefix))
	inScope := slices.ContainsFunc(s.prefixes, func(prefix []byte) bool { return bytes.HasPrefix(named, prefix) })
	if policy == AllPolicies {
		inScope = s.wholePolicy && s.values != nil
	}
	if !inScope || key == "" {
		return false
	}
	attrs := SplitKey(key)
	return !slices.ContainsFunc(s.values, func(w wanted) bool {
		return !slices.ContainsFunc(attrs, func(a Attr) bool {
			return string(a.Name) == w.name && (string(a.Value) == Quote([]byte(w.canonical)) || string(a.Value) == Quote([]byte(w.printed)))
		})
	})
}

// SharingAny returns a policy's name, and those of all policies that share a budget with its rule,
// or with any of its rules if rule is empty.
func (d *Document) SharingAny(policy, rule string) []string {
	names := []string{policy}
	if s, err := d.Select(policy, rule, nil); err == nil {
		for _, budget := range s.Budgets {
			for _, other := range d.Budgets[budget] {
				names = append(names, other.Policy)
			}
		}
	}
	return names
}
