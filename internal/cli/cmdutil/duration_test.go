package cmdutil

import (
	"testing"
)

func TestReadableDurations(t *testing.T) {
	for ms, want := range map[int64]string{
		0: "0 s", 250: "0.25 s", 59_999: "59.999 s", 60_000: "1 min", 60_001: "1 min 1 s", 1_799_890: "30 min", 3_599_001: "1 h",
		5_400_000: "1 h 30 min", 86_399_999: "1 d", 90_000_001: "1 d 2 h", 604_799_916: "7 d",
	} {
		if got := Readable(ms); got != want {
			t.Errorf("%d ms: got %q, want %q", ms, got, want)
		}
	}
	if got, want := ReadableNote("override expires in 168h0m0s, limit 5/30s, gap 1m30s"), "override expires in 7 d, limit 5/30s, gap 1 min 30 s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
