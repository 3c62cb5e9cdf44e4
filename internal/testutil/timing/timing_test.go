package timing

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/testutil/testenv"
)

const ms = time.Millisecond

func at(began, took time.Duration) Span { return Span{time.Unix(0, 0).Add(began), took} }

// requests returns 320 requests at 40 a second, of which the first few take 300 ms.
func requests(slow int) (all []Span) {
	for i := range 320 {
		all = append(all, at(time.Duration(i)*25*ms, 12*ms))
		if i < slow {
			all[i].Took = 300 * ms
		}
	}
	return all
}

func TestVerdicts(t *testing.T) {
	type check func(testing.TB, Stalls)
	latency := func(b Bound, all ...Span) check {
		return func(t testing.TB, s Stalls) { s.CheckLatency(t, "", b, all...) }
	}
	failures := func(all ...Span) check {
		return func(t testing.TB, s Stalls) { s.CheckFailures(t, "", all...) }
	}
	elections := func(n int64) check {
		return func(t testing.TB, s Stalls) { s.CheckElections(t, "", at(0, 10*time.Minute), n) }
	}
	one := Stalls{at(0, 250*ms)}
	four := Stalls{at(0, 100*ms), at(1000*ms, 100*ms), at(2000*ms, 100*ms), at(3000*ms, 100*ms)}
	fiveSeconds, twoPercent := Bound{Over: 5 * time.Second}, Bound{2, 100 * ms}
	for _, c := range []struct {
		name   string
		stalls Stalls
		check  check
		want   string
	}{
		{"an answer at the bound", one, latency(fiveSeconds, at(0, 5000*ms)), "passed"},
		{"an answer after an hour", one, latency(fiveSeconds, at(0, time.Hour)), "failed"},
		{"a late answer in a stall", one, latency(fiveSeconds, at(0, 5100*ms)), "inconclusive"},
		{"a late answer after a stall", one, latency(fiveSeconds, at(250*ms, 5100*ms)), "failed"},
		{"a late answer before a stall", one, latency(fiveSeconds, at(-5100*ms, 5100*ms)), "failed"},
		{"a late answer that a stall barely overlaps", one, latency(fiveSeconds, at(240*ms, 5100*ms)), "failed"},
		{"no requests", one, latency(twoPercent), "failed"},
		{"2% late", nil, latency(twoPercent, requests(6)...), "passed"},
		{"over 2% late", nil, latency(twoPercent, requests(7)...), "failed"},
		{"over 2% late in a stall", one, latency(twoPercent, requests(10)...), "inconclusive"},
		{"45% late beside four stalls", four, latency(Bound{2, 45 * ms}, requests(144)...), "failed"},
		{"all late on a frozen machine", Stalls{at(0, time.Hour)}, latency(twoPercent, requests(320)...), "inconclusive"},
		{"no failure", one, failures(), "passed"},
		{"a failure in a stall", one, failures(at(0, time.Second)), "inconclusive"},
		{"a failure in a short stall", four, failures(at(0, time.Second)), "failed"},
		{"failures in a stall and after it", one, failures(at(0, time.Second), at(time.Second, time.Second)), "failed"},
		{"no election", one, elections(0), "passed"},
		{"an election after a stall", one, elections(1), "inconclusive"},
		{"an election after short stalls", four, elections(1), "failed"},
		{"an election long after a stall", Stalls{at(-time.Minute, time.Second)}, elections(1), "failed"},
		{"198 elections after one stall", one, elections(198), "failed"},
	} {
		if got := testenv.Verdict(t, func(t testing.TB) { c.check(t, c.stalls) }); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

func TestOverlappingStallsCountOnce(t *testing.T) {
	got := merge([]Span{at(50, 10), at(0, 20), at(5, 5), at(15, 15)})
	if want := (Stalls{at(0, 30), at(50, 10)}); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestProbeRecordsOnlyLateOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var p probe
		go p.run(ctx, 10*ms, func() {
			if time.Since(began) == 100*ms {
				time.Sleep(300 * ms)
			}
		})
		for _, step := range []struct{ wait, want time.Duration }{{200 * ms, 100 * ms}, {time.Hour, 300 * ms}} {
			time.Sleep(step.wait)
			if got := p.seen(); !slices.Equal(got, []Span{{began.Add(100 * ms), step.want}}) {
				t.Errorf("got %v, want one stall of %v", got, step.want)
			}
		}
	})
}
