package explain

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"limitd/internal/cli/calltrace"
	"limitd/internal/policy"
	"limitd/limiter"
)

// PolicyOptions mirror the flags of `limitd simulate --policy`.
type PolicyOptions struct {
	Text     []byte
	Document *policy.Document // of Text
	Name     string           // --name
	Columns  []string         // --attribute NAME=COLUMN
	Values   []string         // --set NAME=VALUE
	Status   string           // --status-column
	Failures []string         // --failure
	Warn     func(string)
}

var (
	statusPattern = regexp.MustCompile(`^[1-5](\d\d|xx)$`)
	httpStatus    = regexp.MustCompile(`^[1-5]\d\d([.,]0+)?( |$)`)
)

func (r *PolicyReplay) configure() error {
	o, names := r.opts, r.opts.Document.Names()
	if len(names) == 0 {
		return errors.New("the document has no policy")
	} else if o.Name == "" && len(names) == 1 {
		o.Name = names[0]
	}
	if r.policy = o.Document.Policies[o.Name]; r.policy == nil {
		return fmt.Errorf("choose one of the document's policies with --name: %.2000s", strings.Join(names, ", "))
	}
	for _, f := range o.Failures {
		if !statusPattern.MatchString(f) {
			return fmt.Errorf("--failure takes statuses such as 401 or 5xx, not %q", f)
		}
	}
	attributes, given := r.policy.AttributeNames(), map[string]bool{}
	for i, arg := range slices.Concat(o.Columns, o.Values) {
		name, value, _ := strings.Cut(arg, "=")
		switch {
		case value == "":
			return fmt.Errorf("write --attribute NAME=COLUMN or --set NAME=VALUE, not %q", arg)
		case !slices.Contains(attributes, name):
			return fmt.Errorf("policy %s has no attribute %q; it uses %q", o.Name, name, attributes)
		case given[name]:
			return fmt.Errorf("attribute %s is given twice", name)
		case i < len(o.Columns):
			r.fields = append(r.fields, r.field(name, value))
		default:
			r.fixed = append(r.fixed, policy.Attr{Name: []byte(name), Value: []byte(value)})
		}
		given[name] = true
	}
	for _, name := range attributes {
		if !given[name] {
			r.fields = append(r.fields, r.field(name, ""))
		}
	}
	r.fields = append(r.fields, calltrace.Field{Name: "status", Column: o.Status})
	r.attributeNames = attributes
	return nil
}

func (r *PolicyReplay) field(name, column string) calltrace.Field {
	return calltrace.Field{Name: name, Column: column, Header: r.policy.RequestHeaders[name], Parameter: r.policy.RequestQuery[name]}
}

func (r *PolicyReplay) outcome(status string) limiter.Outcome {
	switch strings.ToLower(status) {
	case "ok", "success":
		return limiter.Success
	case "fail", "failed", "failure", "error":
		return limiter.Failure
	}
	switch {
	case !httpStatus.MatchString(status):
		return limiter.NoOutcome
	case slices.Contains(r.opts.Failures, status[:3]), slices.Contains(r.opts.Failures, status[:1]+"xx"):
		return limiter.Failure
	}
	return limiter.Success
}

func (r *PolicyReplay) usesOutcomes() bool {
	return slices.ContainsFunc(r.policy.Rules, func(rule *policy.Rule) bool {
		return rule.Charge == policy.ChargeFailure || rule.Ratio.Window > 0 || rule.ResetOnSuccess
	})
}

// column returns the column that a field was read from, or "".
func (r *PolicyReplay) column(trace *calltrace.Reader, i int) string {
	if r.fields[i].Parameter != "" {
		return cmp.Or(trace.Column(i), trace.QueryColumn())
	}
	return trace.Column(i)
}

// warnAbout names what the policy needs and the trace does not have.
func (r *PolicyReplay) warnAbout(trace *calltrace.Reader) {
	for i, f := range r.fields[:len(r.fields)-1] {
		if f.Column == "" && r.column(trace, i) == "" {
			r.opts.Warn(fmt.Sprintf("no column for attribute %s; use --attribute %[1]s=COLUMN or --set %[1]s=VALUE", f.Name))
		}
	}
	if n := r.outcomes[limiter.NoOutcome]; n > 0 && r.usesOutcomes() {
		r.opts.Warn(fmt.Sprintf("no outcome for %s; --status-column needs HTTP statuses, or ok and fail", count(n, "admitted call")))
	}
}
