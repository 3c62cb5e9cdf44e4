package httpapi

import (
	"bytes"
	"cmp"
	"net/http"
	"slices"
	"strconv"

	"limitd/algo"
	"limitd/internal/api/rateheader"
	"limitd/internal/policy"
	"limitd/limiter"
)

// writeDecision answers a call that the limiter has decided. It appends the JSON itself,
// because reflection was a quarter of the handler's time for a denial.
func (s *Server) writeDecision(w http.ResponseWriter, c *limiter.Call) {
	buf := buffers.Get().(*bytes.Buffer)
	defer release(buf)
	buf.Grow(1024)
	r, headers, name, flags := resultOf(c), policy.AllHeaders, "", []string(nil)
	if c.Op == limiter.Check {
		k := c.Body.Check
		headers, name, flags = k.Headers, string(k.Policy), k.Flags()
	}
	b := fields(strconv.AppendBool(append(buf.AvailableBuffer(), `{"allowed":`...), r.Allowed))
	b = b.raw(",").usage(&r.Verdict).number("at_ms", limiter.Millis(c.At))
	b = b.text("policy", name).text("rule", r.Rule).text("reason", r.Reason.String()).list("flags", flags)
	if c.Op == limiter.Lease && r.Allowed {
		b = b.number("granted", c.N).number("valid_ms", c.Body.Lease.ValidMillis())
	}
	if c.Op == limiter.TakeAll {
		b = b.raw(`"limits":[`)
		for i := range c.Parts {
			b = b.raw("{").usage(&c.Parts[i].Verdict).end("},")
		}
		if b = b.end("],"); !r.Allowed {
			b = b.number("denied_by", c.N)
		}
	}
	if !r.Allowed {
		b = b.denial(&r, rateheader.Status(&r), name, policy.AllHeaders)
	}
	s.writeHeaders(w, &r, headers)
	writeEncoded(w, rateheader.Status(&r), b.end("}\n"))
}

// resultOf describes the denying limit of a call, or else the one with the least remaining.
func resultOf(c *limiter.Call) limiter.Result {
	switch {
	case c.Op == limiter.Check:
		return c.Body.Check.Result
	case c.Op == limiter.Take, c.Op == limiter.Lease, c.Op == limiter.Drain:
		return plainResult(&c.Limit, c.Verdict, c.At)
	case !c.Verdict.Allowed:
		return plainResult(&c.Parts[c.N].Limit, c.Parts[c.N].Verdict, c.At)
	}
	p := slices.MinFunc(c.Parts, func(a, b limiter.Part) int { return cmp.Compare(a.Verdict.Remaining, b.Verdict.Remaining) })
	for i := range c.Parts {
		p.Verdict.Delay = max(p.Verdict.Delay, c.Parts[i].Verdict.Delay)
	}
	return plainResult(&p.Limit, p.Verdict, c.At)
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

// denial appends the RFC 9457 fields, and reveals no more than the given headers would.
func (b fields) denial(r *limiter.Result, status int, policyName string, reveal policy.Headers) fields {
	kind, code, message := problemTypes+"quota-exceeded", "rate_limit_exceeded", "rate limit exceeded"
	switch {
	case r.Reason == policy.Banned:
		kind, code, message = problemTypes+"abnormal-usage-detected", "banned", "banned"
	case r.Reason == policy.Quota:
		code, message = "quota_exceeded", "quota exceeded"
	case r.Reason == policy.Budget:
		kind, code, message = problemTypes+"temporary-reduced-capacity", "budget_exhausted", "budget exhausted"
	case r.Reason == policy.Overload:
		kind, code, message = problemTypes+"temporary-reduced-capacity", "overloaded", "service overloaded"
	case r.Reason == policy.Blocked && reveal == policy.AllHeaders:
		kind = problemTypes + "abnormal-usage-detected"
	}
	wait, detail := rateheader.RetryAfter(r), message
	switch {
	case reveal == policy.NoHeaders, r.Reason == policy.Banned && r.RetryAfter == algo.Never:
	case r.RetryAfter == algo.Never:
		detail += "; the cost is above the limit, so waiting will not help"
	default:
		detail += "; retry in " + strconv.FormatInt(wait, 10) + " s"
	}
	b = b.text("type", kind).text("title", http.StatusText(status)).number("status", int64(status)).text("detail", detail)
	b = b.raw(`"may_have_charged":false,"error":{`).text("code", code).text("message", message)
	if reveal != policy.NoHeaders {
		b = b.number("retry_after", wait)
	}
	if reveal != policy.AllHeaders || r.Rule == "" {
		return b.end("},")
	}
	return b.text("policy", policyName).text("scope", r.Rule).end("},").list("violated-policies", []string{r.Rule})
}

func (b fields) usage(v *algo.Verdict) fields {
	b = b.number("limit", v.Limit).number("remaining", v.Remaining).number("retry_after_ms", limiter.Millis(v.RetryAfter))
	return b.number("reset_after_ms", limiter.Millis(v.ResetAfter)).number("delay_ms", limiter.Millis(v.Delay))
}

// fields builds JSON, with a comma after each value. It escapes nothing, so strings must be
// constants or names from a valid policy document.
type fields []byte

func (b fields) raw(s string) fields    { return append(b, s...) }
func (b fields) quoted(s string) fields { return b.raw(`"`).raw(s).raw(`"`) }
func (b fields) end(s string) fields    { return append(bytes.TrimSuffix(b, []byte(",")), s...) }

func (b fields) number(name string, n int64) fields {
	return append(strconv.AppendInt(b.quoted(name).raw(":"), n, 10), ',')
}

// text leaves out an empty value.
func (b fields) text(name, value string) fields {
	if value == "" {
		return b
	}
	return b.quoted(name).raw(":").quoted(value).raw(",")
}

func (b fields) list(name string, values []string) fields {
	b = b.quoted(name).raw(":[")
	for _, v := range values {
		b = b.quoted(v).raw(",")
	}
	return b.end("],")
}
