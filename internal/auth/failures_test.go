package auth

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

func TestFailuresCostTime(t *testing.T) {
	now := time.Unix(0, 0)
	var paused []time.Duration
	f := Failures{now: func() time.Time { return now }, Pause: func(d time.Duration) { paused = append(paused, d) }, of: map[netip.Addr]failure{}}
	a, b := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for range 7 {
		f.Wait(a)
	}
	f.Wait(b)
	now = now.Add(forgiveAfter)
	f.Wait(a)
	want := fmt.Sprint([]time.Duration{50e6, 100e6, 200e6, 400e6, 800e6, 1e9, 1e9, 50e6, 50e6})
	if got := fmt.Sprint(paused); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// However many addresses fail, a bounded number is remembered, and those that are not
// wait longest.
func TestFailuresAreBounded(t *testing.T) {
	now, last := time.Unix(0, 0), time.Duration(0)
	f := Failures{now: func() time.Time { return now }, Pause: func(d time.Duration) { last = d }, of: map[netip.Addr]failure{}}
	address := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}) }
	for i := range maxFailing {
		f.Wait(address(i))
	}
	if f.Wait(address(maxFailing)); last != maxPenalty || len(f.of) != maxFailing {
		t.Errorf("waited %v with %d remembered", last, len(f.of))
	}
	now = now.Add(forgiveAfter)
	if f.Wait(address(maxFailing)); last != minPenalty || len(f.of) != 1 {
		t.Errorf("waited %v with %d remembered", last, len(f.of))
	}
}
