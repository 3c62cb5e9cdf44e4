package clustertime

import (
	"context"
	"log/slog"
	"math"
	"testing"
	"time"

	"limitd/snapshot"
)

type fixedVoters []Report

func (v fixedVoters) MedianWall() (int64, error)                { return v[len(v)/2].wall, nil }
func (v fixedVoters) Reports(context.Context) ([]Report, error) { return v, nil }

func elect(t *testing.T, samples *Samples, voters fixedVoters, applied int64) *Leader {
	t.Helper()
	l, err := NewKeeper(samples.clock, slog.New(slog.DiscardHandler), samples, voters).Elect(t.Context(), applied, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestFailoverOfThePackageComment(t *testing.T) {
	const ms = int64(time.Millisecond)
	const stamp = 500_000 * ms
	b := &fixedClock{boot: 70_002 * ms, wall: stamp + int64(time.Hour)}
	samples := NewSamples(b)
	samples.Record(stamp, samples.clock.Boot(), 1)
	b.boot = 70_500 * ms
	l := elect(t, samples, nil, stamp)
	b.boot = 71_002 * ms
	if base, next := l.Base(), l.Stamp(stamp); base != 500_498*ms || next != 501_000*ms {
		t.Errorf("B leads from %d, and then stamps %d", base, next)
	}
}

func TestClockOfANewLeader(t *testing.T) {
	day := int64(24 * time.Hour)
	for _, tc := range []struct {
		name          string
		reports       []Report
		applied, want int64
	}{
		{"the largest sample", []Report{{known: true, at: 70, wall: 900}, {known: true, at: 90, wall: 900}, {known: true, at: 80}}, 50, 90},
		{"one sample is better than any wall clock", []Report{{wall: 900}, {known: true, at: 60, wall: 10}, {wall: 800}}, 50, 60},
		{"no sample: the lowest wall clock", []Report{{wall: 900}, {wall: 700}, {wall: 800}}, 50, 700},
		{"a new cluster: the median wall clock", []Report{{wall: 700}, {wall: 800}, {wall: 900}}, 0, 800},
		{"a new shard whose founder has restarted", []Report{{wall: 900}, {known: true, at: 60, wall: 900}, {wall: 900}}, 0, 60},
		{"never below the applied time", []Report{{wall: 20}, {wall: 900}}, 50, 50},
		{"a sample below the applied time", []Report{{known: true, at: 40}}, 50, 50},
		{"400 days ahead is still believed", []Report{{wall: 50 + 400*day}}, 50, 50 + 400*day},
		{"further ahead is not", []Report{{wall: 51 + 400*day}}, 50, 50},
		{"a sample further ahead is not", []Report{{known: true, at: 500 * day}}, 50, 50},
	} {
		got := elect(t, NewSamples(&fixedClock{}), tc.reports, tc.applied).Base()
		if got != tc.want {
			t.Errorf("%s: base %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestBatchTimeAlwaysTakesEffect(t *testing.T) {
	const applied = int64(1000)
	base := sample{at: 900, boot: 50}
	for boot, want := range map[int64]int64{
		-5: applied, 50: applied, 150: applied, 151: 1001,
		150 + int64(maxStep):     applied + int64(maxStep),
		150 + int64(maxStep) + 1: applied, // not believed
		math.MaxInt64 / 2:        applied,
		math.MaxInt64:            applied, // the sum wraps
	} {
		if got, bounded := clamp(base.estimate(boot), applied); got != want || bounded != (boot > 150+int64(maxStep) && boot < math.MaxInt64) {
			t.Errorf("at %d the batch has time %d (bounded: %v), want %d", boot, got, bounded, want)
		}
	}
	if got, _ := clamp(base.estimate(1<<60), 0); got != 1<<60+850 {
		t.Errorf("the first batch ever has time %d", got)
	}
}

func TestBaseTooFarAheadIsReported(t *testing.T) {
	if _, bounded := clamp(1<<62, 1); !bounded {
		t.Error("a base far ahead was not reported")
	}
	if base, bounded := clamp(1<<62, 0); bounded || base != 1<<62 {
		t.Error("the first leader's wall clock starts cluster time, wherever it stands")
	}
}

func TestSampleGoesOnWithElapsedTime(t *testing.T) {
	clock := &fixedClock{boot: 1000, wall: 5, id: "a"}
	r := NewSamples(clock)
	if _, ok := r.estimate(1000); ok {
		t.Fatal("nothing arrived, and there is an estimate")
	}
	r.Record(500, r.clock.Boot(), 1)
	clock.boot, clock.wall = 1300, -77
	if got, _ := r.estimate(clock.boot); got != 800 {
		t.Errorf("300 ns after a sample of 500 it is %d, want 800", got)
	}
	r.Record(400, r.clock.Boot(), 1) // arrives late, says less
	if got, _ := r.estimate(clock.boot); got != 800 {
		t.Errorf("an older entry moved the estimate to %d", got)
	}
	r.Record(810, r.clock.Boot(), 1)
	if got, _ := r.estimate(clock.boot); got != 810 {
		t.Errorf("a newer entry gives %d, want 810", got)
	}
}

// An entry that was never committed may have carried a wrong time. The next leader's
// word counts more, though it says less.
func TestSampleOfANewerLeaderCounts(t *testing.T) {
	clock := &fixedClock{boot: 1000, id: "a"}
	r := NewSamples(clock)
	r.Record(9999, r.clock.Boot(), 3)
	r.Record(500, r.clock.Boot(), 4)
	if got, _ := r.estimate(clock.boot); got != 500 {
		t.Errorf("after a newer leader's entry it is %d, want 500", got)
	}
	r.Record(400, r.clock.Boot(), 2) // an entry of long ago, on a node that catches up
	if got, _ := r.estimate(clock.boot); got != 500 {
		t.Errorf("an entry of an older term moved the estimate to %d", got)
	}
}

func TestSampleOfAnotherBootIsIgnored(t *testing.T) {
	clock := &fixedClock{boot: 1000, id: "this boot"}
	for _, tc := range []struct {
		name string
		s    snapshot.Receipt
		want bool
	}{
		{"same boot", snapshot.Receipt{At: 5, Boot: 900, BootID: "this boot"}, true},
		{"another boot", snapshot.Receipt{At: 5, Boot: 900, BootID: "the boot before"}, false},
		{"no boot id", snapshot.Receipt{At: 5, Boot: 900}, false},
		{"from the future of this boot", snapshot.Receipt{At: 5, Boot: 1001, BootID: "this boot"}, false},
	} {
		r := NewSamples(clock)
		r.Restore(tc.s)
		if _, got := r.estimate(clock.boot); got != tc.want {
			t.Errorf("%s: a sample: %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestReportRoundTrip(t *testing.T) {
	for _, want := range []Report{{}, {known: true, at: -1, wall: 1 << 62}, {wall: -5}} {
		if got, err := DecodeReport(want.Encode()); err != nil || got != want {
			t.Errorf("%+v came as %+v, %v", want, got, err)
		}
	}
	for _, b := range [][]byte{nil, make([]byte, 16), make([]byte, 18), append([]byte{2}, make([]byte, 16)...)} {
		if _, err := DecodeReport(b); err == nil {
			t.Errorf("%x was taken for a report", b)
		}
	}
}

type fixedClock struct {
	boot, wall int64
	id         string
}

func (c *fixedClock) Boot() int64    { return c.boot }
func (c *fixedClock) Wall() int64    { return c.wall }
func (c *fixedClock) BootID() string { return c.id }

func TestFloorHoldsWhenTheSampleIsIgnored(t *testing.T) {
	const applied, floor = 1000, 2000
	samples := NewSamples(new(fixedClock))
	samples.Record(2*int64(maxStep), samples.clock.Boot(), 1)
	l, err := NewKeeper(samples.clock, slog.New(slog.DiscardHandler), samples, nil).Elect(t.Context(), applied, floor, 0)
	if err != nil || l.Base() != floor {
		t.Errorf("the clock starts at %d, %v; want %d", l.Base(), err, floor)
	}
}
