package check

import (
	"errors"
	"io/fs"
	"slices"

	"limitd/jepsen/history"
	"limitd/jepsen/invariant"
)

// invariantChecks returns the checks of package invariant, if the run has its workloads.
func (e *evidence) invariantChecks() (all []check, err error) {
	if err = history.ReadJSON(e.dir, invariant.File, &e.invariants); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, c := range invariant.Checkers {
		all = append(all, check{c.Name, c.Promise, c.Says, func(_ *evidence, r *result) {
			found := c.Check(e.invariants)
			r.Checked = found.Checked
			for _, v := range found.Violations {
				r.bad(Example{Says: v})
			}
		}})
	}
	if e.numbered() {
		all = append(all, proxyChecks...)
	}
	return all, err
}

// modelled returns the row without the calls and effects that the model does not know.
func (r row) modelled() row {
	r.allEffects = r.Effects
	r.Effects = slices.DeleteFunc(slices.Clone(r.Effects), invariant.OwnsEffect)
	r.Calls = slices.DeleteFunc(r.Calls, invariant.OwnsCall)
	return r
}
