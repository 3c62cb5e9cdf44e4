package check

import (
	"maps"
	"slices"
)

// checkGates verifies that each figure with a gate in run.json reaches that minimum. A run with few
// denials or no change of leader, for example, would pass the other checkers and prove little. That
// is no fault of the system, so the result is unknown and not invalid. It is also unknown if a fault
// produced nothing to judge.
func checkGates(e *evidence, r *result) {
	figures := e.figures()
	r.Checked = 1 // so that a run without gates is valid
	for _, says := range e.run.Undecided {
		r.noise(Example{Says: says})
	}
	for _, name := range slices.Sorted(maps.Keys(e.run.Gates)) {
		r.Checked++
		minimum := e.run.Gates[name]
		n, known := figures[name]
		switch {
		case !known:
			r.undecided(example("run.json has a gate for %q; the figures are %v", name, slices.Sorted(maps.Keys(figures))))
		case n < minimum:
			r.undecided(example("%s: %d, and less than %d shows nothing", name, n, minimum))
		}
	}
}
