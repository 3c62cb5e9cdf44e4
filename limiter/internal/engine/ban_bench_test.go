package engine

import (
	"fmt"
	"testing"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
)

// BenchmarkCheckWithBansAndCredits admits callers who have a grant, and carry banned attributes
// without being banned.
func BenchmarkCheckWithBansAndCredits(b *testing.B) {
	const callers = 10_000
	for name, n := range map[string]int{"none": 0, "many": callers} {
		b.Run(name, func(b *testing.B) {
			o, set := offline(0), setCall(`policy.p = {attributes = {ip = "ip"}, rule = [
				{name = "user", by = "user", limits = "fixed:1000000/month"}, {name = "org", by = "org", limits = "1000/1h,burst=100000000"},
				{name = "ip", by = "ip", limits = "1000/1h,burst=100000000"}, {name = "net", by = "ip.net", limits = "1000/1h,burst=100000000"}]}`)
			o.Do(testStart, &set)
			for i := range n {
				for _, args := range [][]any{
					{request.NameBan, "p", "", "", fmt.Sprint("user=banned-", i)},
					{request.NameBan, "p", "", "", fmt.Sprintf("ip=%d.%d.%d.0/%d", 1+i%90, i>>8, i&255, 12+i%21)},
					{request.NameAddCredit, "p", "user", 1000, "", "", "", fmt.Sprint("user=", i)},
				} {
					if reply := o.command(testStart, args...); reply.Type == call.ReplyError {
						b.Fatal(reply.Text)
					}
				}
			}
			calls := make([]call.Call, callers)
			for i := range calls {
				calls[i] = checkCall(1, fmt.Sprintf("user=%d org=%d ip=100.64.%d.%d", i, i%100, i>>8, i&255))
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
