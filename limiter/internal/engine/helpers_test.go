package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check/checktest"
)

func offline(maxMemory int64) *Offline {
	return NewOffline(Config{MaxMemory: maxMemory, MaxLogEntries: 100_000, MaxIDs: 1_000_000, MaxRecordsPerKey: 1024, IDTTL: time.Minute}, &checktest.Compiler{})
}

const testStart = int64(1_700_000_000_000_000_000)

func setCall(text string) call.Call {
	return call.Call{Op: call.Command, Body: &call.Body{Args: [][]byte{[]byte(request.NameSetPolicies), []byte(text), nil, nil}}}
}

// checkCall checks policy p, with one item for each list of attributes.
func checkCall(cost int64, items ...string) call.Call {
	c := call.Call{Op: call.Check, Body: call.NewCheck([]byte("p"))}
	for _, item := range items {
		it := c.Body.Check.AddItem(cost)
		for arg := range strings.FieldsSeq(item) {
			a, _ := policy.ParseAttr([]byte(arg))
			it.Attrs = append(it.Attrs, a)
		}
	}
	return c
}

func reserveCall(name string, l algo.Limit, cost int64, ttl time.Duration) call.Call {
	return call.Call{Op: call.TakeAll, Parts: []call.Part{{Key: []byte("k"), Limit: l, Cost: cost}}, Body: &call.Body{Hold: call.Hold{Name: []byte(name), TTL: int64(ttl)}}}
}

func settleCall(name string, a call.Action, ttl time.Duration) call.Call {
	return call.Call{Op: call.Settle, Body: &call.Body{Hold: call.Hold{Name: []byte(name), Action: a, TTL: int64(ttl)}}}
}

func parsed(t testing.TB, text string) algo.Limit {
	l, err := algo.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func commandCall(args ...any) call.Call {
	c := call.Call{Op: call.Command, Body: &call.Body{}}
	for _, arg := range args {
		c.Body.Args = append(c.Body.Args, fmt.Append(nil, arg))
	}
	return c
}

func (o *Offline) command(now int64, args ...any) call.Reply {
	c := commandCall(args...)
	if o.Do(now, &c); c.Status != call.OK {
		return data.Error(c.ErrorText())
	}
	return c.Body.Reply
}

func leaseCall(t testing.TB) call.Call {
	return call.Call{Op: call.Lease, Key: []byte("k"), Limit: parsed(t, "log:10/1h"), Cost: 1, ID: []byte("a"), Body: &call.Body{Lease: call.LeaseTerms{Max: 7}}}
}

func oneIf(b bool) byte {
	if b {
		return 1
	}
	return 0
}
