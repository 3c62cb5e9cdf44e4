package check

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"limitd/jepsen/history"
	"limitd/jepsen/regional"
	"limitd/trace"
)

// regionalChecks returns all checks of a run of package regional, and adds its figures. For
// another run it returns none.
func (e *evidence) regionalChecks(figures map[string]int64) ([]check, error) {
	var h regional.History
	err := history.ReadJSON(e.dir, regional.File, &h)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var rows []trace.Row
	for _, n := range e.nodes {
		err = errors.Join(err, trace.Read(history.TraceFile(e.dir, n.node), func(r trace.Row) error { // n.rows lack the checks
			rows = append(rows, r)
			return nil
		}))
	}
	joined := regional.Join(h, rows)
	maps.Copy(figures, joined.Figures())
	all := slices.DeleteFunc(slices.Clone(checks), func(c check) bool { return c.name != "logs" && c.name != "replicas" })
	all = append(all, check{"availability", "P7", "all nodes serve after each fault", checkUnsettled})
	for _, c := range regional.Checkers {
		all = append(all, check{c.Name, "P9", c.Says, func(_ *evidence, r *result) {
			var found regional.Result
			c.Check(joined, &found)
			r.Checked = found.Checked
			for _, v := range found.Violations {
				r.bad(Example{Says: v})
			}
		}})
	}
	return all, err
}
