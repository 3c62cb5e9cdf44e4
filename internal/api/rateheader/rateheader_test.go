package rateheader

import (
	"strings"
	"testing"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/limiter"
)

func TestDialects(t *testing.T) {
	for _, tc := range []struct {
		names         string
		quota, window int64
		want          string
	}{
		{"draft-10 draft-12", 100, 60e9, `RateLimit: "r";r=7;t=2;a=7;w=2|RateLimit-Policy: "r";q=100;w=60|`},
		{"draft-6", 100, 60e9, "RateLimit-Policy: 100;w=60|RateLimit-Limit: 100|RateLimit-Remaining: 7|RateLimit-Reset: 2|"},
		{"x-ratelimit", 1 << 60, 60e9, "X-RateLimit-Limit: 999999999999999|X-RateLimit-Remaining: 7|X-RateLimit-Reset: 2|"},
		{"draft-12", 10, 250e6, `RateLimit: "r";a=7;w=2|RateLimit-Policy: "r";q=40;w=1|`},
		{"draft-10", 0, 0, `RateLimit: "r";r=7;t=2|RateLimit-Policy: "r";q=9|`},
		{"", 100, 60e9, ""},
	} {
		d, err := Parse(strings.Fields(tc.names))
		r := limiter.Result{Verdict: algo.Verdict{Allowed: true, Limit: 9, Remaining: 7, ResetAfter: 1e9 + 1}, Rule: "r", Quota: tc.quota, Window: tc.window}
		got := ""
		d.Write(&r, policy.AllHeaders, func(name, value string) { got += name + ": " + value + "|" })
		if err != nil || got != tc.want {
			t.Errorf("%s: %s, %v", tc.names, got, err)
		}
	}
}
