package httpapi

import (
	"net/http"
	"strconv"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/rateheader"
	"limitd/limiter"
)

// usage is the state of one limit after a call.
type usage struct {
	Limit        int64 `json:"limit"`
	Remaining    int64 `json:"remaining"`
	RetryAfterMS int64 `json:"retry_after_ms"`
	ResetAfterMS int64 `json:"reset_after_ms"`
	DelayMS      int64 `json:"delay_ms"`
}

func usageOf(v *algo.Verdict) usage {
	return usage{v.Limit, v.Remaining, limiter.Millis(v.RetryAfter), limiter.Millis(v.ResetAfter), limiter.Millis(v.Delay)}
}

// decision is the body of an admission or a denial.
type decision struct {
	Allowed bool `json:"allowed"`
	usage
	AtMS     int64    `json:"at_ms"`
	Policy   string   `json:"policy,omitzero"`
	Rule     string   `json:"rule,omitzero"`
	Reason   string   `json:"reason"`
	Flags    []string `json:"flags"`
	DeniedBy *int64   `json:"denied_by,omitzero"`
	Limits   []usage  `json:"limits,omitzero"`
	*problem
}

// writeDecision answers a call that the limiter has decided.
func (s *Server) writeDecision(w http.ResponseWriter, c *limiter.Call) {
	d, headers := decision{AtMS: limiter.Millis(c.At)}, policy.AllHeaders
	var r limiter.Result
	switch c.Op {
	case limiter.Check:
		k := c.Body.Check
		r, headers, d.Policy, d.Flags = k.Result, k.Headers, string(k.Policy), k.Flags()
	case limiter.Take:
		r = plainResult(&c.Limit, c.Verdict, c.At)
	case limiter.TakeAll:
		tightest, delay := &c.Parts[0], int64(0)
		for i := range c.Parts {
			p := &c.Parts[i]
			d.Limits, delay = append(d.Limits, usageOf(&p.Verdict)), max(delay, p.Verdict.Delay)
			if p.Verdict.Remaining < tightest.Verdict.Remaining {
				tightest = p
			}
		}
		if !c.Verdict.Allowed {
			tightest, delay, d.DeniedBy = &c.Parts[c.N], 0, &c.N
		}
		r = plainResult(&tightest.Limit, tightest.Verdict, c.At)
		r.Delay = delay
	}
	d.Allowed, d.usage, d.Rule, d.Reason = r.Allowed, usageOf(&r.Verdict), r.Rule, r.Reason.String()
	if !r.Allowed {
		d.problem = denial(&r, d.Policy, policy.AllHeaders)
	}
	s.writeHeaders(w, &r, headers)
	writeBody(w, rateheader.Status(&r), &d)
}

func plainResult(l *algo.Limit, v algo.Verdict, at int64) limiter.Result {
	r := limiter.Result{Verdict: v, Reason: policy.Rate, Quota: l.PerPeriod(), Window: l.PeriodLength(), Interval: l.Interval}
	if start, end, ok := l.CalendarWindow(at); ok {
		r.Window = end - start
	}
	if v.Allowed {
		r.Reason = policy.OK
	}
	return r
}

func (s *Server) writeHeaders(w http.ResponseWriter, r *limiter.Result, which policy.Headers) {
	h, values := w.Header(), make([]string, 0, 3)
	s.cfg.Dialects.Write(r, which, func(name, value string) {
		values = append(values, value)
		h[name] = values[len(values)-1:] // Set would respell RateLimit
	})
}

const problemTypes = "https://iana.org/assignments/http-problem-types#"

// denial describes a denied call, and reveals no more than the given headers would.
func denial(r *limiter.Result, policyName string, reveal policy.Headers) *problem {
	kind, code, message := problemTypes+"quota-exceeded", "rate_limit_exceeded", "rate limit exceeded"
	switch {
	case r.Reason == policy.Quota:
		code, message = "quota_exceeded", "quota exceeded"
	case r.Reason == policy.Budget:
		kind, code, message = problemTypes+"temporary-reduced-capacity", "budget_exhausted", "budget exhausted"
	case r.Reason == policy.Overload:
		kind, code, message = problemTypes+"temporary-reduced-capacity", "overloaded", "service overloaded"
	case r.Reason == policy.Blocked && reveal == policy.AllHeaders:
		kind = problemTypes + "abnormal-usage-detected"
	}
	p := refuse(rateheader.Status(r), code, message)
	p.Type = kind
	if reveal != policy.NoHeaders {
		p.Summary.RetryAfter = rateheader.RetryAfter(r)
		if r.RetryAfter == algo.Never {
			p.Detail += "; the cost is above the limit, so waiting will not help"
		} else {
			p.Detail += "; retry in " + strconv.FormatInt(p.Summary.RetryAfter, 10) + " s"
		}
	}
	if reveal == policy.AllHeaders && r.Rule != "" {
		p.Summary.Policy, p.Summary.Scope, p.Violated = policyName, r.Rule, []string{r.Rule}
	}
	return p
}
