package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"limitd/limiter/internal/call"
)

// FuzzPolicy runs calls under any document that compiles. None may panic, and no denial or
// error may write without saying so.
func FuzzPolicy(f *testing.F) {
	files, _ := filepath.Glob("../examples/policies/*.toml")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		f.Add(string(text), "user=u ip=::1 key=k tenant=t tokens=5 cents=1 bytes=9 phone=01712345678 to=a@b kind=3", int64(2))
	}
	f.Fuzz(func(t *testing.T, text, attrs string, cost int64) {
		o, set := offline(0), setCall(text)
		o.Do(testStart, &set)
		for name := range o.r.e.RecentPolicies().Policies {
			for i := range 6 {
				c, commit := checkCall(cost, attrs), settleCall(fmt.Sprint(name, i), call.Commit, 0)
				if c.Body.Check.Policy = []byte(name); i%3 > 0 {
					c.Body.Hold = call.Hold{Name: commit.Body.Hold.Name, TTL: 1e9}
				}
				if before := o.entry.Index; c.CheckOptions(1e9) == nil {
					if o.Do(testStart, &c); (c.Status != call.OK || !c.MayHaveChanged()) && o.entry.Index != before {
						t.Fatalf("%s: %v, %+v wrote an entry", name, c.Status, c.Verdict)
					}
				}
				commit.Body.Hold.Outcome = call.Outcome(i % 3)
				o.Do(testStart, &commit)
			}
		}
	})
}
