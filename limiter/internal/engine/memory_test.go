package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/internal/request"
	"limitd/internal/testutil/testenv"
	"limitd/limiter/internal/call"
)

// Each flood must end in OOM at its share of the limit, and leave the reserves usable.
func TestNoFloodExceedsItsShareOfMemory(t *testing.T) {
	limit := testenv.Size[int64](1<<20, 4<<20)
	counter, log := parsed(t, "fixed:1000000000/1d"), parsed(t, "log:100000/1d")
	parts := func(n int) (all []call.Part) {
		for i := range n {
			all = append(all, call.Part{Key: fmt.Append(nil, i), Limit: counter, Cost: 1})
		}
		return all
	}
	for name, flood := range map[string]struct {
		percent int64
		call    func(i int) call.Call
	}{
		"keys": {90, func(i int) call.Call { return call.Call{Key: fmt.Appendf(nil, "%0200d", i), Limit: counter, Cost: 1} }},
		"IDs":  {90, func(i int) call.Call { return call.Call{Op: call.TakeAll, Parts: parts(32), ID: fmt.Append(nil, i)} }},
		"logs": {90, func(i int) call.Call { return call.Call{Key: fmt.Append(nil, i%500), Limit: log, Cost: 1} }},
		"holds": {90, func(i int) call.Call {
			return call.Call{Op: call.TakeAll, Parts: parts(8), Body: &call.Body{Hold: call.Hold{Name: fmt.Append(nil, i), TTL: int64(time.Hour)}}}
		}},
		"leases": {90, func(i int) call.Call {
			return call.Call{Op: call.Lease, Key: []byte("0"), Limit: counter, Cost: 1, ID: fmt.Appendf(nil, "%0100d", i), Body: &call.Body{Lease: call.LeaseTerms{Max: 1}}}
		}},
		"strings": {90, func(i int) call.Call { return commandCall("set", -1-i, strings.Repeat("x", 300)) }},
		"a list":  {90, func(i int) call.Call { return commandCall("rpush", "list", strings.Repeat("x", 300)) }},
		"checks":  {98, func(i int) call.Call { return checkCall(1, fmt.Sprintf("u=%0100d", i)) }},
		"check IDs": {98, func(i int) call.Call {
			c := checkCall(1, "u=same")
			c.ID = fmt.Appendf(nil, "%0100d", i)
			return c
		}},
	} {
		t.Run(name, func(t *testing.T) {
			o, now := offline(limit), testStart
			do := func(c call.Call) (failure string) {
				now += 1000
				if o.Do(now, &c); c.Status != call.OK {
					return c.ErrorText()
				}
				if c.Op == call.Command && c.Body.Reply.Type == call.ReplyError {
					return c.Body.Reply.Text
				}
				return ""
			}
			do(setCall(`policy.p.rule = [{name="r", by="u", limits="fixed:1000000/1d"}]`))
			do(call.Call{Op: call.TakeAll, Parts: parts(32)})
			for i, refused := 0, 0; refused < 1000 && o.f.Table().Used() < limit; i++ {
				if failure := do(flood.call(i)); strings.HasPrefix(failure, "OOM the leader is at limits.max_memory") {
					refused++
				} else if failure != "" {
					t.Fatal(failure)
				}
			}
			if used := o.f.Table().Used() * 1000 / limit; used < flood.percent*10-10 || used > flood.percent*10+10 {
				t.Errorf("the flood ended at %d‰ of the limit, want %d%%", used, flood.percent)
			}
			still := map[string]call.Call{
				"an existing counter": {Key: []byte("0"), Limit: counter, Cost: 1},
				"a ban":               commandCall(request.NameOverride, "p", "r", "1h", "0/1d", "u=abuser"),
			}
			if flood.percent == 90 {
				still["a new caller's check"] = checkCall(1, "u=new")
			}
			for what, c := range still {
				if failure := do(c); failure != "" {
					t.Errorf("%s: %s", what, failure)
				}
			}
		})
	}
}
