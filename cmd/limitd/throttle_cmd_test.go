package main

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
		if got := strings.Join(quantityIsNoFlag(strings.Fields(typed)), " "); got != want {
			t.Errorf("%s: got %s, want %s", typed, got, want)
		}
	}
}
