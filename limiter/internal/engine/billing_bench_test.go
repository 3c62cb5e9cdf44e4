package engine

import (
	"fmt"
	"testing"

	"limitd/limiter/internal/call"
)

// BenchmarkCheckWithKeep admits callers whose calls are added to totals.
func BenchmarkCheckWithKeep(b *testing.B) {
	const callers = 1000
	for _, row := range []struct{ name, rule, attrs string }{
		{"month", `limits = "fixed:1000000000/month"`, ""},
		{"anchored", `tier_by = "plan", tiers = {default = ["fixed:1000000000/month"]}, anchor = "since", notify = [80]`, " plan=pro since=2023-01-31"},
	} {
		b.Run(row.name, func(b *testing.B) {
			o, set := offline(0), setCall(`policy.p.rule = [{name = "r", by = "user", keep = "400d", `+row.rule+`}]`)
			o.Do(testStart, &set)
			calls := make([]call.Call, callers)
			for i := range calls {
				calls[i] = checkCall(1, fmt.Sprint("user=", i, row.attrs))
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				c := &calls[i%callers]
				if o.Do(testStart, c); !c.Verdict.Allowed || c.Status != call.OK {
					b.Fatal(c.Status, c.ErrorText())
				}
			}
		})
	}
}
