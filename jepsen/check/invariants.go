package check

import (
	"errors"
	"io/fs"

	"limitd/jepsen/history"
	"limitd/jepsen/invariant"
)

// Package invariant has workloads for the features that the model does not know, such as holds and
// scripts. They have their own history and checkers, which this file adds to the verdict.

// readInvariants reads the history of those workloads, if the run has one.
func (e *evidence) readInvariants() error {
	err := history.ReadJSON(e.dir, invariant.File, &e.invariants)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	e.hasInvariants = true
	return err
}

// invariantCheckers wraps the checkers of package invariant.
func invariantCheckers() (all []checker) {
	for _, c := range invariant.Checkers {
		all = append(all, checker{c.Name, c.Promise, c.Says, func(e *evidence, r *result) {
			found := c.Check(e.invariants)
			r.Checked = found.Checked
			for _, says := range found.Violations {
				r.violation(Example{Says: says})
			}
		}})
	}
	return all
}
