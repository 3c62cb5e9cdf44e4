package algo_test

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"limitd/algo"
)

func TestZeroLimitDeniesAndLeavesTheRecord(t *testing.T) {
	const now = 1_790_000_000e9
	for _, text := range []string{
		"0/1h", "0/1h,burst=5", "0/1h,burst=0", "token:0/1h,burst=9223372036854775807", "leaky:0/1h", "leaky:0/1h,queue=5",
		"fixed:0/1h", "fixed:0/day,tz=Asia/Dhaka", "sliding:0/1h", "sliding:0/1h,round=down", "log:0/1h",
	} {
		l := mustParse(t, text)
		if again := mustParse(t, l.String()); l.Burst != 0 || again.Burst != 0 || l.WorstCase() != 0 || !l.Extended() {
			t.Errorf("%s: %+v, reread as %+v, worst case %d", text, l, again, l.WorstCase())
		}
		plain, _, _ := strings.Cut(text, ",burst")
		five := mustParse(t, strings.Replace(plain, "0/", "5/", 1))
		if !bytes.Equal(five.Ident(), l.Ident()) {
			t.Errorf("%s and %s are different records", l, five)
		}
		_, used := five.Decide(nil, now, 0, 1, nil)
		for _, state := range [][]byte{nil, used.State, []byte("corrupt")} {
			for _, cost := range []int64{math.MinInt64, -1, 0, 1, math.MaxInt64} {
				want := algo.Verdict{RetryAfter: algo.Never}
				if cost < 0 {
					want = algo.Verdict{Allowed: true}
				}
				if v, e := l.Decide(state, now, 0, cost, nil); v != want || e.Op != algo.None {
					t.Errorf("%s, cost %d: %+v, %+v", text, cost, v, e)
				}
			}
		}
	}
}

func TestZeroThrottle(t *testing.T) {
	l := mustThrottle(t, -1, 1, 60)
	if err := l.Check(); err != nil || !l.Extended() || mustThrottle(t, 0, 1, 60).Extended() {
		t.Fatalf("%+v: %v, extended %v", l, err, l.Extended())
	}
	for cost, want := range map[int64]algo.Verdict{1: {RetryAfter: algo.Never}, 0: {Allowed: true}, -1: {Allowed: true}} {
		if v, e := l.Decide(nil, 1e18, 0, cost, nil); v != want || e.Op != algo.None {
			t.Errorf("quantity %d: %+v, %+v", cost, v, e)
		}
	}
}
