package call

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
)

func readRequest(b []byte) ([]Call, error) { return ReadRequest(nil, b, &Limits{}) }

func throttle(t testing.TB, maxBurst, count, period int64) algo.Limit {
	l, err := algo.NewThrottle(maxBurst, count, period)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func parsed(t testing.TB, text string) algo.Limit {
	l, err := algo.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// checkCall checks policy p, with one item for each list of attributes.
func checkCall(cost int64, items ...string) Call {
	c := Call{Op: Check, Body: NewCheck([]byte("p"))}
	for _, item := range items {
		it := c.Body.Check.AddItem(cost)
		for arg := range strings.FieldsSeq(item) {
			a, _ := policy.ParseAttr([]byte(arg))
			it.Attrs = append(it.Attrs, a)
		}
	}
	return c
}

func reserveCall(name string, l algo.Limit, cost int64, ttl time.Duration) Call {
	return Call{Op: TakeAll, Parts: []Part{{Key: []byte("k"), Limit: l, Cost: cost}}, Body: &Body{Hold: Hold{Name: []byte(name), TTL: int64(ttl)}}}
}

func settleCall(name string, a Action, ttl time.Duration) Call {
	return Call{Op: Settle, Body: &Body{Hold: Hold{Name: []byte(name), Action: a, TTL: int64(ttl)}}}
}

func commandCall(args ...any) Call {
	c := Call{Op: Command, Body: &Body{}}
	for _, arg := range args {
		c.Body.Args = append(c.Body.Args, fmt.Append(nil, arg))
	}
	return c
}

func leaseCall(t testing.TB) Call {
	return Call{Op: Lease, Key: []byte("k"), Limit: parsed(t, "log:10/1h"), Cost: 1, ID: []byte("a"), Body: &Body{Lease: LeaseTerms{Max: 7}}}
}
