package traffic

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"limitd/algo"
	"limitd/limiter/internal/call"
)

const second = int64(time.Second)

var (
	limit, _ = algo.Parse("10/10s")
	denied   = algo.Verdict{Limit: 10, RetryAfter: second}
	barely   = algo.Verdict{Allowed: true, Limit: 10}
	easily   = algo.Verdict{Allowed: true, Limit: 10, Remaining: 9}
)

func take(k *Keys, key string, v algo.Verdict, now int64) {
	k.Record([]call.Call{{Op: call.Take, Key: []byte(key), Limit: limit, Cost: 1, Verdict: v}}, !v.Allowed, now)
}

func TestSampledCountsAreCloseAndTurnOver(t *testing.T) {
	var k Keys
	for i := range 200_000 {
		take(&k, "hot", easily, 0)
		take(&k, fmt.Sprint(i), easily, 0)
	}
	take(&k, "rare", denied, 0)
	if len(k.Limits(0, []byte("rare"))) != 1 {
		t.Error("a denial was left to the sample")
	}
	calls := k.Calls(0, []byte("hot"), int64(Window))
	if calls < 180_000 || calls > 220_000 { // eight standard deviations
		t.Errorf("200,000 calls are counted as %d", calls)
	}
	if len(k.Counted(2*int64(Window))) != 0 {
		t.Error("counts outlast two windows")
	}
}

func TestARunOfDenials(t *testing.T) {
	var k Keys
	for _, step := range []struct {
		at      int64
		verdict algo.Verdict
		since   int64 // -1: not denied
	}{{1, barely, -1}, {2, denied, 2}, {3, barely, 2}, {12, denied, 2}, {23, barely, -1}, {24, denied, 24}, {25, easily, -1}, {26, denied, 26}} {
		take(&k, "k", step.verdict, step.at*second)
		since, isDenied := k.Limits(0, []byte("k"))[0].DeniedSince(&barely, step.at*second)
		if !isDenied {
			since = -second
		}
		if since != step.since*second {
			t.Errorf("at %d s the key is denied since %d s, want %d", step.at, since/second, step.since)
		}
	}
}

func TestADeniedKeyOutlastsManyOthers(t *testing.T) {
	var k Keys
	take(&k, "k", algo.Verdict{Limit: 10, RetryAfter: 3600 * second}, 0)
	for i := range int64(200_000) {
		take(&k, fmt.Sprint(i), easily, i*second/1000)
	}
	if len(k.Limits(0, []byte("k"))) != 1 || len(k.Limits(0, []byte("0"))) != 0 {
		t.Error("the wrong key was forgotten")
	}
}

func TestScriptsAreBoundedAndForgotten(t *testing.T) {
	var s Scripts
	for i := range MaxScripts + 50 {
		s.Record(fmt.Append(nil, i), "", time.Millisecond, false, 0)
	}
	all := s.Recent(0)
	if len(all) != MaxScripts+1 || !slices.ContainsFunc(all, func(x Script) bool { return x.SHA == OtherScripts && x.Calls == 50 }) {
		t.Errorf("the scripts are %v", all)
	}
	s.Record([]byte("7"), "", time.Millisecond, true, int64(Window))
	all = s.Recent(2 * int64(Window))
	want := []Script{{SHA: "7", Runs: Runs{Calls: 1, Errors: 1, Nanos: 1e6}, Total: Runs{Calls: 2, Errors: 1, Nanos: 2e6}}}
	if !slices.Equal(all, want) {
		t.Errorf("got %v, want %v", all, want)
	}
}
