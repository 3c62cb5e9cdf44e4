package algo_test

import (
	"bytes"
	"fmt"
	"math/big"
	"testing"

	"pgregory.net/rapid"

	"limitd/algo"
	"limitd/algo/model"
)

// admitEvenly counts the admissions among calls that are step ns apart.
func admitEvenly(l algo.Limit, r *record, start, step, calls int64) (admitted int64) {
	for i := range calls {
		now := start + i*step
		v, e := l.Decide(r.at(now), now, 0, 1, nil)
		if r.apply(e); v.Allowed {
			admitted++
		}
	}
	return admitted
}

func TestRoundOption(t *testing.T) {
	up, down := mustParse(t, "sliding:2/1s,round=up"), mustParse(t, "sliding:2/1s,round=down")
	if up.String() != "sliding:2/1s" || down.String() != "sliding:2/1s,round=down" ||
		up.Extended() || !down.Extended() || !bytes.Equal(up.Ident(), down.Ident()) {
		t.Errorf("up is %s (%x), down is %s (%x)", up, up.Ident(), down, down.Ident())
	}
	for l, want := range map[algo.Limit]int64{up: 13, down: 20} {
		if got := admitEvenly(l, &record{}, 0, 600e6, 20); got != want {
			t.Errorf("%s admits %d of 20 calls, want %d", l, got, want)
		}
		r := &record{}
		if got := admitEvenly(l, r, 1e9-1, 0, 9) + admitEvenly(l, r, 2e9-2, 0, 9); got != l.WorstCase() {
			t.Errorf("%s admits %d around a boundary, but its worst case is %d", l, got, l.WorstCase())
		}
	}
}

func TestSlidingSustainedRate(t *testing.T) {
	for text, want := range map[string]int64{
		"sliding:1/1s": 5, "sliding:2/1s": 10, "sliding:10/1s": 90,
		"sliding:1/1s,round=down": 10, "sliding:2/1s,round=down": 20, "sliding:10/1s,round=down": 100,
	} {
		l, r := mustParse(t, text), &record{}
		admitEvenly(l, r, 0, 1e6, 1000)
		if got := admitEvenly(l, r, 1e9, 1e6, 10_000); got != want {
			t.Errorf("%s admits %d in 10 s of overload, want %d", text, got, want)
		}
	}
}

func TestSlidingAdmitsSteadyCallersBelowItsSustainedRate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate, ms := rapid.Int64Range(1, 50).Draw(t, "rate"), rapid.Int64Range(1, 100_000).Draw(t, "period")
		step := ms*1e6/rate + rapid.Int64Range(1, ms*1e6).Draw(t, "slack")
		start := rapid.Int64Range(0, 2e18).Draw(t, "start")
		for _, text := range []string{fmt.Sprintf("sliding:%d/%dms,round=down", rate, ms), fmt.Sprintf("sliding:%d/%dms", rate+1, ms)} {
			if got := admitEvenly(mustParse(t, text), &record{}, start, step, 300); got != 300 {
				t.Fatalf("%s admits %d of 300", text, got)
			}
		}
	})
}

func TestBothRoundingsOnOneRecordMatchTheModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := drawShape(t, "sliding")
		n := s.drawNumbers(t)
		now := rapid.Int64Range(0, 41e17).Draw(t, "start")
		var (
			m    model.Sliding
			r    record
			last algo.Verdict
		)
		for range 30 {
			if rapid.IntRange(0, 9).Draw(t, "change") == 9 {
				n = s.drawNumbers(t)
			}
			round := rapid.SampledFrom([]string{"down", "down", "up"}).Draw(t, "round")
			m.RoundDown = round == "down"
			l := mustParse(t, s.expr(n)+",round="+round)
			now += drawAnyPause(t, s.unitTime(), last, now)
			cost := drawAnyCost(t, n.limit)
			v, e := l.Decide(r.at(now), now, 0, cost, nil)
			checkModel(t, l, v, m.Take(big.NewInt(now), big.NewInt(s.unitTime()), big.NewInt(n.limit), big.NewInt(cost)), n.limit)
			r.apply(e)
			last = v
		}
	})
}
