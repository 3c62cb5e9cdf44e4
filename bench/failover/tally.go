// Package failover measures what an application gets from limitd, Sentinel and Valkey Cluster when the
// primary fails. Run it with `make bench-failover`. README.md has the method and the results.
//
// The runs are tests with the tag failover, because they use the harness of e2e.
package failover

import (
	"math"
	"slices"
)

// call is one call of the library, on a key of its own. Times are milliseconds since the fault.
type call struct {
	Due, Ended float64
	Error      string
	Count      int // of its key, after the run
}

type outcome int

const (
	exact     outcome = iota
	doubled           // answered, and charged more than once
	forgotten         // answered, and not in the count
	failed
	outcomes
)

func (c call) outcome() outcome {
	switch {
	case c.Error != "":
		return failed
	case c.Count == 0:
		return forgotten
	case c.Count > 1:
		return doubled
	}
	return exact
}

// run has the calls on one store through one fault, in the order in which they were due.
type run []call

func (r run) count(o outcome) (n int) {
	for _, c := range r {
		if c.outcome() == o {
			n++
		}
	}
	return n
}

// pause returns the longest time, in seconds, from when a call was due until it was answered. A failed call counts
// until a later one is answered, so that a quick error does not hide an outage.
func (r run) pause() (longest float64) {
	nextAnswer := math.Inf(1)
	for _, c := range slices.Backward(r) {
		if c.Error == "" {
			nextAnswer = min(nextAnswer, c.Ended)
		}
		longest = max(longest, max(c.Ended, nextAnswer)-c.Due)
	}
	return longest / 1000
}
