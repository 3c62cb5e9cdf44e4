package limitcmd

import (
	"strings"
	"testing"
)

func TestNegativeThrottleArgumentsAreNotFlags(t *testing.T) {
	for typed, want := range map[string]string{
		"throttle k -1 1 60":                   "throttle -- k -1 1 60",
		"throttle --json k -1 1 60 --addr h:1": "throttle --json --addr h:1 -- k -1 1 60",
		"throttle k 5 1 60 -2 --addr=h:1":      "throttle --addr=h:1 -- k 5 1 60 -2",
		"throttle k -1 1 60 --addr":            "throttle --addr",
		"take k 1/1s --cost -1":                "take k 1/1s --cost -1",
	} {
		if got := strings.Join(QuantityIsNoFlag(strings.Fields(typed)), " "); got != want {
			t.Errorf("%s: got %s, want %s", typed, got, want)
		}
	}
}

func TestThrottleReplyIsCheckedBeforeItIsBelieved(t *testing.T) {
	r, err := parseThrottle([]any{int64(1), int64(16), int64(0), int64(5400), int64(86400)})
	if err != nil || !r.Limited || r.RetryAfter != 5400 {
		t.Errorf("got %+v, %v", r, err)
	}
	if !strings.Contains(r.String(), "denied") || !strings.Contains(r.String(), "1 h 30 min") {
		t.Errorf("prints as %q", r)
	}
	for _, bad := range []any{nil, "OK", []any{int64(0)}, []any{int64(0), int64(1), "x", int64(1), int64(1)}} {
		if r, err := parseThrottle(bad); err == nil {
			t.Errorf("%v was read as %+v", bad, r)
		}
	}
}
