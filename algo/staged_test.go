package algo_test

import (
	"slices"
	"testing"

	"limitd/algo"
)

func TestLeakyBurstPassesThenDelaysThenDenies(t *testing.T) {
	l := mustParse(t, "leaky:5/1s,burst=3,queue=2")
	var r record
	var delays []int64
	for _, ms := range []int64{0, 0, 0, 0, 0, 0, 300, 1000} {
		v, e := l.Decide(r.at(ms*1e6), ms*1e6, 0, 1, nil)
		r.apply(e)
		if !v.Allowed {
			v.Delay = -1e6
		}
		delays = append(delays, v.Delay/1e6)
	}
	if want := []int64{0, 0, 0, 200, 400, -1, 300, 0}; !slices.Equal(delays, want) {
		t.Errorf("delays in ms are %v, want %v", delays, want)
	}
	for n, want := range map[int64]string{10: "leaky:10/1s,burst=6,queue=4", 1: "leaky:1/1s,burst=1"} {
		if got := l.Resized(n); got != want {
			t.Errorf("resized to %d: %s, want %s", n, got, want)
		}
	}
	if _, err := algo.Parse("leaky:1000000000/1s,burst=9223372036854775807,queue=9223372036854775807"); err == nil {
		t.Error("a capacity that overflows is accepted")
	}
}
