package algo_test

import (
	"bytes"
	"strings"
	"testing"

	"limitd/algo"
)

func TestSpellingsNameTheCanonicalRecord(t *testing.T) {
	for canonical, spellings := range map[string][]string{
		"100/1s":                          {"100/s", "100/sec", "100/Second", "100r/s", "100 req/s", "100/1S", "100/1000 milliseconds"},
		"100/1m":                          {"100/m", "100/min", "100/minute", "100r/m", "GCRA:100/1MIN", " 100 / 1 m\t", "100 requests per minute"},
		"100/5m":                          {"100/5min", "100 per 5 minutes", "100/5mins"},
		"100/10m":                         {"100/010m", "100/010.0m"},
		"100/1h":                          {"100 per hour", "100 PER HOUR", "100/hr"},
		"100/1h30m":                       {"100/1.5h", "100/1h 30m", "100 per 1 hour 30 minutes"},
		"100/1ms":                         {"100/ms", "100/0.001s", "100/.001s"},
		"100/1d":                          {"100/day", "100/d", "100 per 1 day"},
		"log:100/1w":                      {"LOG:100/week", "Log : 100 per 7 days"},
		"100/1m,burst=5":                  {"100/1m, burst=5", "100 per minute , BURST = 5 "},
		"sliding:2/1s,round=down":         {"Sliding:2/s, Round=Down"},
		"fixed:100/1h":                    {"fixed:100/hour"},
		"fixed:100/1d":                    {"fixed:100/1day", "fixed:100/24 hours"},
		"fixed:100/day":                   {"FIXED:100/DAY", "fixed:100 per day, tz=utc"},
		"fixed:100/month,tz=Asia/Dhaka":   {"fixed: 100 per month, tz = asia/dhaka "},
		"fixed:100/week,start=sun,hour=9": {"fixed:100/week, hour=09, start=Sunday", "fixed:100/week,start=SUN ,hour=9"},
	} {
		want := mustParse(t, canonical)
		for _, text := range spellings {
			l := mustParse(t, text)
			if l.String() != canonical || !bytes.Equal(l.Ident(), want.Ident()) || l.Interval != want.Interval || l.Burst != want.Burst {
				t.Errorf("%q is %s, record %x; want %s, record %x", text, l, l.Ident(), canonical, want.Ident())
			}
		}
	}
}

func TestAmbiguousSpellingsAreRefusedWithAdvice(t *testing.T) {
	for text, want := range map[string]string{
		"100/1M":           "write 1m for minutes, or fixed:100/month for a calendar month (character 6)",
		"100r/M":           "write 1m for minutes",
		"100/1h5M":         "write 5m for minutes",
		"log:3/month":      "write fixed:3/month for a calendar month, or a duration like 30d (character 7)",
		"fixed:100/1month": "write fixed:100/month",
		"100 per year":     "write fixed:100/year for a calendar year, or a duration like 365d (character 9)",
		"fixed:3/days":     "write day for a calendar window, or 1d for a duration",
		"fixed:3/w":        "write week for a calendar window, or 1w for a duration",
		"1,000/h":          "without separators",
		"1 000/h":          "without separators",
		"1.000/h":          "not a whole number",
		"10k/h":            "not a whole number",
		"100/1,5h":         "the unit of the period is missing",
		"100/1 5m":         "the unit of the period is missing",
		"100/1.5ms":        "whole number of milliseconds",
		"100/1.2.3s":       `expected a number, not "1.2.3"`,
		"100/1e3s":         `unknown unit "e"`,
		"100/1hs":          `unknown unit "hs"`,
		"100 per":          "the period is missing",
		"100 hour":         "the period is missing",
	} {
		if l, err := algo.Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, %v; want %s", text, l, err, want)
		}
	}
}
