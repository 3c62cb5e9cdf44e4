package engine

import (
	"fmt"
	"strings"
	"testing"

	"limitd/limiter/internal/call"
)

// withKeys returns an engine with so many strings.
func withKeys(n int) *Offline {
	o := offline(0)
	for i := range n {
		o.command(testStart, "set", fmt.Sprint("key:", i), 1)
	}
	return o
}

// A key has a record for each of its limits, and a long reply is not sorted.
func TestKeysListsEachKeyOnce(t *testing.T) {
	const plain = 2000
	o := withKeys(plain)
	for _, limit := range []string{"10/1m", "100/1h"} {
		o.Do(testStart, &call.Call{Op: call.Take, Key: []byte("key:limited"), Limit: parsed(t, limit), Cost: 1})
	}
	listed := map[string]int{}
	for _, key := range o.command(testStart, "keys", "key:*").Items {
		listed[key.Text]++
	}
	if len(listed) != plain+1 || listed["key:limited"] != 1 {
		t.Errorf("%d keys, and the limited one %d times; want %d, and once", len(listed), listed["key:limited"], plain+1)
	}
}

func TestKeysRefusesAPatternThatTakesTooLong(t *testing.T) {
	o := offline(0)
	for i := range 3000 {
		o.command(testStart, "set", fmt.Sprint(strings.Repeat("k", 500), i), 1)
	}
	r := o.command(testStart, "keys", strings.Repeat("?", 500))
	if r.Type != call.ReplyError || !strings.Contains(r.Text, "the pattern is too long") {
		t.Errorf("got %+v", r)
	}
}

func TestKeysCountsTheWorkForAKeyOnce(t *testing.T) {
	const keys = 1500 // half of those that the pattern is refused for
	o := offline(0)
	for i := range keys {
		for _, limit := range []string{"10/1m", "100/1h"} {
			o.Do(testStart, &call.Call{Op: call.Take, Key: fmt.Appendf(nil, "%0500d", i), Limit: parsed(t, limit), Cost: 1})
		}
	}
	if r := o.command(testStart, "keys", strings.Repeat("?", 500)); len(r.Items) != keys {
		t.Errorf("%d keys, want %d: %s", len(r.Items), keys, r.Text)
	}
}

func BenchmarkKeys(b *testing.B) {
	const keys = 90_000
	o := withKeys(keys)
	for b.Loop() {
		if r := o.command(testStart, "keys", "*"); len(r.Items) != keys {
			b.Fatal(r.Text)
		}
	}
}
