package engine

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/data"
)

// inline is a Compiler that works on its caller's goroutine.
type inline struct{ last, current *Document }

func (d *inline) Use(doc *Document)  { d.current = doc }
func (d *inline) Current() *Document { return d.current }

func (d *inline) Compiled(sum [sha256.Size]byte, text func() []byte, _ time.Duration) *Document {
	if d.last == nil || d.last.Sum != sum {
		doc, err := policy.Load(text())
		d.last = &Document{cmp.Or(doc, noDocument.Document), sum, err}
	}
	return d.last
}

func offline(maxMemory int64) *Offline {
	return NewOffline(Config{MaxMemory: maxMemory, MaxLogEntries: 100_000, MaxIDs: 1_000_000, MaxRecordsPerKey: 1024, IDTTL: time.Minute}, &inline{})
}

func readRequest(b []byte) ([]Call, error) { return new(Engine).ReadRequest(nil, b) }

const testStart = int64(1_700_000_000_000_000_000)

func throttle(t testing.TB, maxBurst, count, period int64) algo.Limit {
	l, err := algo.NewThrottle(maxBurst, count, period)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func setCall(text string) Call {
	return Call{Op: Command, Body: &Body{Args: [][]byte{[]byte(CommandPolicySet), []byte(text), nil, nil}}}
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

func parsed(t testing.TB, text string) algo.Limit {
	l, err := algo.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func commandCall(args ...any) Call {
	c := Call{Op: Command, Body: &Body{}}
	for _, arg := range args {
		c.Body.Args = append(c.Body.Args, fmt.Append(nil, arg))
	}
	return c
}

func (o *Offline) command(now int64, args ...any) Reply {
	c := commandCall(args...)
	if o.Do(now, &c); c.Status != OK {
		return data.Error(c.ErrorText())
	}
	return c.Body.Reply
}

func leaseCall(t testing.TB) Call {
	return Call{Op: Lease, Key: []byte("k"), Limit: parsed(t, "log:10/1h"), Cost: 1, ID: []byte("a"), Body: &Body{Lease: LeaseTerms{Max: 7}}}
}
