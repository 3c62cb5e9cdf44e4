package invariant

// sequence is the history of a number that starts at 0. Each operation adds 1 and returns
// the result, except that a "read" adds nothing.
type sequence []Op

func (s *sequence) add(o Op) {
	if !o.failed() {
		*s = append(*s, o)
	}
}

// least is the highest value that was returned before o was invoked.
func (s sequence) least(o Op) (n int64) {
	for i := range s {
		if x := &s[i]; x.To < o.From && x.ok() {
			n = max(n, x.Values[0])
		}
	}
	return n
}

// most counts the increments that can have taken effect when o completed.
func (s sequence) most(o Op) (n int64) {
	for i := range s {
		if s[i].From < o.To && s[i].F != "read" {
			n++
		}
	}
	return n
}

// check finds increments that were lost, repeated, or applied although they failed.
func (s sequence) check(r *Result) {
	returned := map[int64]Op{}
	for _, o := range s {
		if !o.ok() {
			continue
		}
		n, least, most := o.Values[0], s.least(o), s.most(o)
		if o.F != "read" {
			other, twice := returned[n]
			r.require(!twice, "lost update: %v and %v have the same result", other, o)
			returned[n] = o
			least++
		}
		r.require(n >= least, "lost update: %v should be at least %d", o, least)
		r.require(n <= most, "extra update: %v should be at most %d", o, most)
	}
}
