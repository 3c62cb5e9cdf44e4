package check

import (
	"errors"
	"io/fs"

	"limitd/jepsen/history"
	"limitd/jepsen/regional"
	"limitd/trace"
)

// A regional run tests the policies under which non-voters admit calls (P9). Package regional has
// its clients, its history and its checkers, which this file adds to the verdict.

// readRegional sets e.regional if the run has a regional history.
func (e *evidence) readRegional() error {
	var h regional.History
	err := history.ReadJSON(e.dir, regional.File, &h)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// The traces are read again, because the rows in e.nodes omit policy checks.
	var rows []trace.Row
	for _, n := range e.nodes {
		err := trace.Read(history.TraceFile(e.dir, n.name), func(r trace.Row) error {
			rows = append(rows, r)
			return nil
		})
		if err != nil {
			return err
		}
	}
	e.regional = regional.Join(h, rows)
	return nil
}

// regionalCheckers returns all checkers of a regional run: those of package regional, and three
// that do not depend on the workload.
func regionalCheckers() []checker {
	all := generalCheckersNamed("logs", "replicas")
	all = append(all, checker{"availability", "P7", "all nodes serve after each fault", checkSettled})
	for _, c := range regional.Checkers {
		all = append(all, checker{c.Name, "P9", c.Says, func(e *evidence, r *result) {
			var found regional.Result
			c.Check(e.regional, &found)
			r.Checked = found.Checked
			for _, says := range found.Violations {
				r.violation(Example{Says: says})
			}
		}})
	}
	return all
}
