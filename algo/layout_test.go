package algo_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"limitd/algo"
)

func applied(state []byte, e algo.Effect) []byte {
	if e.Op == algo.Replace {
		return e.State
	}
	return slices.Concat(state[e.Drop:len(state)-e.Cut], e.State)
}

// tracked returns a state with two tracked charges, of which the first is partly refunded.
func tracked(l algo.Limit, now int64) (state []byte) {
	var first algo.Receipt
	for tag := range uint64(2) {
		var e algo.Effect
		mark := l.Apply(&algo.Verdict{}, &e, algo.State{Head: state}, &algo.Request{Now: now, Cost: 2, Tag: 7 + tag}, nil)
		if state = applied(state, e); tag == 0 {
			first = algo.Receipt{Mark: mark, At: now, Until: e.Expiry, Interval: l.Interval}
		}
	}
	_, e, _ := l.Undo(algo.State{Head: state}, &algo.Request{Now: now, Cost: -1}, first, nil)
	return applied(state, e)
}

func TestLayoutsOfEntryVersion3(t *testing.T) {
	const ledger = "01" + "0700000000000000" + "0400" + "0101"
	for limit, want := range map[string]string{
		"500000/1ms":               "46420f0000000000" + "0200000000000000" + "40420f0000000000" + "a0" + ledger,
		"leaky:500000/1ms,queue=9": "48420f0000000000" + "a000" + "0700000000000000" + "0800",
		"fixed:9/1ms":              "80841e0000000000" + "0300000000000000" + "a0" + ledger,
		"sliding:9/1ms":            "40420f0000000000" + "0300000000000000" + "0000000000000000" + "a1" + ledger,
		"log:9/1ms": "0000000000000000" + "0700000000000080" + "40420f0000000000" + "0100000000000000" +
			"0800000000000080" + "40420f0000000000" + "0300000000000000",
	} {
		if got := fmt.Sprintf("%x", tracked(mustParse(t, limit), 1e6)); got != want {
			t.Errorf("%s changed:\n got %s\nwant %s", limit, got, want)
		}
	}
}

// The plain layout is checked against the model elsewhere.
func TestIndexedLogAnswersLikeAPlainOne(t *testing.T) {
	for unit, limit := range map[int64]string{1: "log:500/1s", 1 << 49: "log:281474976710656000/500w"} {
		l, rng, now, long := mustParse(t, limit), rand.New(rand.NewPCG(1, 2)), int64(1), 0
		var plain, indexed []byte
		for i := range 4000 {
			now += rng.Int64N(l.PeriodLength() / 250)
			var want, got algo.Verdict
			var e, f algo.Effect
			q := algo.Request{Now: now, Cost: unit * []int64{1, 1, 2, 2, 3, 3, 4, 0, -3, 450}[rng.IntN(min(10, 8+i/500))]}
			split := 8 * rng.IntN(len(indexed)/8+1)
			l.Apply(&got, &f, algo.State{Head: indexed[:split], Tail: indexed[split:]}, &q, nil)
			q.Legacy = true
			l.Apply(&want, &e, algo.State{Head: plain}, &q, nil)
			if got != want || e.Expiry != f.Expiry || e.Entries != f.Entries {
				t.Fatalf("%s, call %d: indexed %+v, plain %+v", limit, i, got, want)
			}
			if plain, indexed = applied(plain, e), applied(indexed, f); !bytes.Equal(plain, indexed) {
				long++
			}
		}
		if long < 3000 {
			t.Errorf("%s was indexed for only %d calls", limit, long)
		}
	}
}
