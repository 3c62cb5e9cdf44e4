package check

import "fmt"

// maxExamples is how many findings of a checker are described. The others are only counted.
const maxExamples = 10

// result collects the findings of a running checker.
type result struct {
	Result
	violations int64
	unknown    int64
	noisy      []Example
}

// violation records a counterexample, which makes the result invalid.
func (r *result) violation(x Example) {
	r.violations++
	r.addExample(x)
}

// undecided records a case that the checker could not decide.
func (r *result) undecided(x Example) {
	r.unknown++
	r.addExample(x)
}

// noise records a case that could not be decided because of the run's circumstances, such as a stall.
func (r *result) noise(x Example) { r.noisy = append(r.noisy, x) }

func (r *result) addExample(x Example) {
	if len(r.Examples) < maxExamples {
		r.Examples = append(r.Examples, x)
	}
}

// setFigure records a number for the report. It does not affect the status.
func (r *result) setFigure(name string, n int64) {
	if r.Figures == nil {
		r.Figures = map[string]int64{}
	}
	r.Figures[name] = n
}

func (r *result) status() Status {
	switch {
	case r.violations > 0:
		return Invalid
	case r.unknown > 0:
		return Unknown
	case r.Checked == 0: // a checker that examined nothing has shown nothing
		return Unknown
	case len(r.noisy) > 0:
		return Unknown
	}
	return Valid
}

// example returns an example that has only a message.
func example(format string, args ...any) Example {
	return Example{Says: fmt.Sprintf(format, args...)}
}

// example returns an example that points to the operation.
func (o *op) example(format string, args ...any) Example {
	return example(format, args...).onKey(o.keyName()).onNode(o.invoke.Node).withOps(o)
}

// example returns an example that points to the row.
func (r *row) example(format string, args ...any) Example {
	return example(format, args...).onNode(r.Node).withRows(r)
}

// example returns an example that points to the decision and its operation.
func (d *decision) example(format string, args ...any) Example {
	return d.row.example(format, args...).onKey(d.firstKey().String()).withOps(d.op)
}

func (x Example) onKey(name string) Example {
	x.Key = name
	return x
}

func (x Example) onNode(name string) Example {
	x.Node = name
	return x
}

// withOps adds the events of the operations that are not nil.
func (x Example) withOps(ops ...*op) Example {
	for _, o := range ops {
		if o == nil {
			continue
		}
		x.Events = append(x.Events, o.invoke.Index)
		if o.done != nil {
			x.Events = append(x.Events, o.done.Index)
		}
	}
	return x
}

// withRows adds the rows that are not nil.
func (x Example) withRows(rows ...*row) Example {
	for _, r := range rows {
		if r != nil {
			x.Rows = append(x.Rows, r.String())
		}
	}
	return x
}

// withDecision adds the row and the operation of a decision.
func (x Example) withDecision(d *decision) Example { return x.withRows(d.row).withOps(d.op) }

// rowsOf returns the rows that show what became of an operation, for an example. They include the
// rounds that did not take effect.
func (e *evidence) rowsOf(o *op) (rows []*row) {
	for _, rd := range e.rounds {
		for i := range rd.row.Calls {
			if rd.row.Calls[i].Tag != o.invoke.Tag {
				continue
			}
			rows = append(rows, rd.row)
			if rd.outcome != nil {
				rows = append(rows, rd.outcome)
			}
			if rd.entry != nil {
				rows = append(rows, rd.entry.row)
			}
		}
	}
	for _, d := range e.decisionsByTag[o.invoke.Tag] {
		if d.local != nil {
			rows = append(rows, d.row)
		}
	}
	return rows
}
