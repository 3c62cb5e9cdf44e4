package algo

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func instant(t *testing.T, text string) int64 {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixNano()
}

func TestBillingCycles(t *testing.T) {
	for _, x := range []struct{ limit, bounds string }{
		{"fixed:5/month,day=31", "2027-01-31T00:00:00Z 2027-02-28T00:00:00Z 2027-03-31T00:00:00Z 2027-04-30T00:00:00Z 2027-05-31T00:00:00Z"},
		{"fixed:5/month,day=30", "2027-12-30T00:00:00Z 2028-01-30T00:00:00Z 2028-02-29T00:00:00Z 2028-03-30T00:00:00Z"},
		{"fixed:5/month,day=29", "2100-01-29T00:00:00Z 2100-02-28T00:00:00Z 2100-03-29T00:00:00Z"},
		{"fixed:5/year,month=2,day=29", "2027-02-28T00:00:00Z 2028-02-29T00:00:00Z 2029-02-28T00:00:00Z"},
		{"fixed:5/year,month=4,day=1", "2026-04-01T00:00:00Z 2027-04-01T00:00:00Z"},
		{"fixed:5/month,tz=Pacific/Kiritimati,day=1", "2027-01-01T00:00:00+14:00 2027-02-01T00:00:00+14:00"},
		// Berlin has no 02:00 on 28 March 2027, and two on 31 October.
		{"fixed:5/month,tz=Europe/Berlin,hour=2,day=28", "2027-02-28T02:00:00+01:00 2027-03-28T03:00:00+02:00 2027-04-28T02:00:00+02:00"},
		{"fixed:5/month,tz=Europe/Berlin,hour=2,day=31", "2027-09-30T02:00:00+02:00 2027-10-31T02:00:00+02:00 2027-11-30T02:00:00+01:00"},
	} {
		l, err := Parse(x.limit)
		if err != nil || l.String() != x.limit {
			t.Fatalf("%s reads as %v, %v", x.limit, l, err)
		}
		var state []byte
		bounds := strings.Fields(x.bounds)
		for i := range bounds[1:] {
			start, end := instant(t, bounds[i]), instant(t, bounds[i+1])
			v, e := l.Decide(state, start, 0, 5, nil)
			last, _ := l.Decide(e.State, end-1, 0, 1, nil)
			if p := l.PeriodAt(State{Head: e.State}, end-1, 0); !v.Allowed || last.RetryAfter != 1 || p != (Period{start, end, 5}) {
				t.Errorf("%s from %s: %+v, at its end %+v, period %+v", x.limit, bounds[i], v, last, p)
			}
			state = e.State
		}
	}
}

func TestCycleOptions(t *testing.T) {
	for text, want := range map[string]string{
		"fixed:5/year,month=April": "fixed:5/year,month=4,day=1", "fixed:5/year,DAY=6": "fixed:5/year,month=1,day=6",
		"fixed:5/month,day=0": "day must be 1 to 31", "fixed:5/month,day=32": "day must be 1 to 31", "fixed:5/month,day=": "day must be 1 to 31",
		"fixed:5/year,month=13": "month must be", "fixed:5/month,month=2": "month is an option", "fixed:5/30d,day=2": "day is an option",
		"fixed:5/week,day=2": "day is an option",
	} {
		if l, err := Parse(text); err == nil && l.String() != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s reads as %v, %v", text, l, err)
		}
	}
}

// However the day changes, a whole quota is never handed out twice within 28 days, less an
// hour of daylight saving. Only the first period is shorter, because it has begun already.
func TestChangingTheDayRefillsNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		month, _ := Parse("fixed:1/month,tz=America/New_York")
		now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()
		var e Effect
		var ends []int64
		for range 80 {
			now += rapid.Int64Range(0, 9*dayLength).Draw(t, "wait")
			l, _ := Parse(string(month.AppendCycle(nil, 0, rapid.IntRange(1, 31).Draw(t, "day"))))
			if e.Expiry <= now {
				e.State = nil
			}
			if v, next := l.Decide(e.State, now, 0, 1, nil); v.Allowed {
				e, ends = next, append(ends, now+v.ResetAfter)
			}
		}
		for i := 1; i < len(ends); i++ {
			if length := time.Duration(ends[i] - ends[i-1]); length < 28*24*time.Hour-time.Hour {
				t.Fatalf("a period of %v", length)
			}
		}
	})
}

func TestRefundDoesNotCrossACycle(t *testing.T) {
	l, _ := Parse("fixed:5/month,day=31")
	before, after := instant(t, "2027-02-27T23:00:00Z"), instant(t, "2027-02-28T01:00:00Z")
	var first, second Effect
	mark := l.Apply(&Verdict{}, &first, State{}, &Request{Now: before, Cost: 3, Tag: 1}, nil)
	l.Apply(&Verdict{}, &second, State{Head: first.State}, &Request{Now: after, Cost: 4, Tag: 2}, nil)
	receipt := Receipt{Mark: mark, At: before, Until: first.Expiry}
	for _, x := range []struct {
		state     []byte
		now, want int64
	}{{first.State, before, 3}, {first.State, after, 0}, {second.State, after, 0}} {
		if _, _, got := l.Undo(State{Head: x.state}, &Request{Now: x.now, Cost: -3}, receipt, nil); got != x.want {
			t.Errorf("%d units came back, want %d", got, x.want)
		}
	}
}
