package explain

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"limitd/internal/cli/calltrace"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter"
)

// PolicyReplay replays a trace through the server's evaluation of one policy.
type PolicyReplay struct {
	opts           PolicyOptions
	policy         *policy.Policy
	fields         []calltrace.Field // attributes, then the status
	fixed          []policy.Attr
	attributeNames []string
	limiter        *limiter.Offline
	chunk          limiter.Chunk
	plan           policy.Plan

	first, last                              calltrace.Call
	calls, admitted, exempt, denied, invalid int64
	outcomes                                 [limiter.Failure + 1]int64 // of admitted calls
	firstInvalid                             error
	rules                                    map[string]*ruleTotals
	keys                                     int // of all rules
}

// NewPolicyReplay chooses the policy and checks the options against it.
func NewPolicyReplay(o PolicyOptions) (*PolicyReplay, error) {
	cfg := limiter.DefaultConfig()
	cfg.IDTTL, cfg.MaxIDs = time.Millisecond, math.MaxInt // settled holds need not be remembered
	r := &PolicyReplay{opts: o, limiter: limiter.NewOffline(cfg), rules: map[string]*ruleTotals{}}
	if err := r.configure(); err != nil {
		return nil, err
	}
	for _, rule := range r.policy.Rules {
		r.rules[rule.Name] = &ruleTotals{keys: map[string]*keyTotals{}}
	}
	return r, nil
}

// Fields are the columns that the trace's reader must supply.
func (r *PolicyReplay) Fields() []calltrace.Field { return r.fields }

// UsesQuery reports whether the reader must supply the query of requests too.
func (r *PolicyReplay) UsesQuery() bool { return len(r.policy.RequestQuery) > 0 }

// Run replays the trace to its end and writes the report.
func (r *PolicyReplay) Run(w io.Writer, trace *calltrace.Reader, each bool) error {
	for {
		row, err := trace.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		c, err := r.call(row, trace.Gateway())
		if err != nil {
			return trace.At(row.Line, err)
		}
		if each {
			fmt.Fprintf(w, "line %d at %s: %s\n", row.Line, row.Text, describeCheck(&c))
		}
	}
	if r.calls == 0 {
		return fmt.Errorf("%s: no calls found", trace.Name())
	}
	if r.warnAbout(trace); r.invalid == r.calls {
		return fmt.Errorf("%s: no call is valid; %w", trace.Name(), r.firstInvalid)
	}
	if each {
		fmt.Fprintln(w)
	}
	r.report(w, trace)
	return nil
}

func (r *PolicyReplay) do(at int64, c *limiter.Call) error {
	if err := c.CheckOptions(hour); err != nil {
		c.Status, c.Detail = limiter.Invalid, err.Error()
	} else if r.limiter.Do(at, c); c.Status == limiter.OK {
		return nil
	}
	return errors.New(errorText(c))
}

func errorText(c *limiter.Call) string {
	return strings.TrimSuffix(strings.TrimPrefix(c.ErrorText(), "ERR "), "; not charged")
}

// call checks a row with a hold, and commits that at once with the row's outcome.
func (r *PolicyReplay) call(row calltrace.Call, gateway bool) (limiter.Call, error) {
	if r.calls++; r.calls == 1 {
		r.first = row
		set := limiter.Call{Op: limiter.Command, Body: &limiter.Body{Args: request.Encode(&request.SetPolicies{Text: r.opts.Text})}}
		if err := r.do(row.At, &set); err != nil {
			return set, err
		}
	}
	r.last = row
	attrs, err := r.attributes(row, gateway)
	c := r.newCheck(row, attrs)
	if err != nil {
		c.Status, c.Detail = limiter.Invalid, err.Error()
	} else {
		err = r.do(row.At, &c)
	}
	if c.Status == limiter.Invalid {
		if r.invalid++; r.invalid == 1 {
			r.firstInvalid = fmt.Errorf("line %d: %w", row.Line, err)
		}
		return c, nil
	} else if err != nil {
		return c, err
	}
	outcome := r.outcome(row.Fields[len(row.Fields)-1])
	if err := r.count(row.At, c.Body.Check, outcome); err != nil || !c.Verdict.Allowed || !c.Reserves() {
		return c, err
	}
	hold := limiter.Hold{Name: c.Body.Hold.Name, Action: limiter.Commit, Outcome: outcome}
	return c, r.do(row.At, &limiter.Call{Op: limiter.Settle, Body: &limiter.Body{Hold: hold}})
}

func (r *PolicyReplay) newCheck(row calltrace.Call, attrs []policy.Attr) limiter.Call {
	r.chunk.Reset()
	c := limiter.Call{Op: limiter.Check, Body: r.chunk.NewCheck([]byte(r.policy.Name))}
	item := c.Body.Check.AddItem(row.Cost)
	item.Attrs = append(item.Attrs, attrs...)
	if row.Cost >= 0 {
		c.Body.Hold = limiter.Hold{Name: strconv.AppendInt(nil, r.calls, 10), TTL: hour}
	}
	return c
}

func describeCheck(c *limiter.Call) string {
	k, text := c.Body.Check, "allowed"
	switch {
	case c.Status != limiter.OK:
		return "invalid: " + errorText(c)
	case !k.Allowed:
		return fmt.Sprintf("denied by %s (%s) for %s", k.Rule, k.Reason, policy.FormatKey(k.Key))
	case k.Reason == policy.Exempt:
		return "exempt"
	}
	for _, h := range k.Hits {
		text += fmt.Sprintf("; %s rule %s would deny %s", h.Mode, h.Rule, policy.FormatKey(h.Key))
	}
	return text
}
