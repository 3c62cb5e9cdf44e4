package clock

import "testing"

func TestBootOffset(t *testing.T) {
	for offsets, want := range map[string]string{
		"":                                   "",
		"monotonic 5 0\nboottime    0   0\n": "",
		"monotonic 0 0\nboottime 108000 0\n": "/108000/0",
		"1 0 0\n7 -3 500\n":                  "/-3/500",
	} {
		if got := bootOffset(offsets); got != want {
			t.Errorf("%q: %q, want %q", offsets, got, want)
		}
	}
}
