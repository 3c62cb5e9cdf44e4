package algo

import (
	"strconv"
	"strings"
	"time"
)

// A billing cycle is a calendar month or year that starts on a chosen day. All cycles of one
// unit share a record, whatever their day, so that changing the day cannot refill a quota:
//
//   - The window that is open keeps its end.
//   - The next one ends on the new day, but not before a whole month or year has passed. The
//     record outlives its window for this purpose.

// cycleFlag is added to the unit in the identity of a billing cycle.
const cycleFlag = 0x10

// Cyclic reports whether l is a billing cycle. Releases before 0.3.0 cannot decode one.
func (l Limit) Cyclic() bool { return l.Dated() && l.calendar.day > 0 }

// Monthly reports whether l counts calendar months.
func (l Limit) Monthly() bool { return l.Dated() && l.calendar.unit == unitMonth }

// Yearly reports whether l counts calendar years.
func (l Limit) Yearly() bool { return l.Dated() && l.calendar.unit == unitYear }

// CycleStart returns the day on which a billing cycle starts, and the month for a yearly one.
func (l Limit) CycleStart() (month time.Month, day int) { return l.calendar.month, l.calendar.day }

// AppendCycle appends the expression of a monthly or yearly limit, which is not cyclic yet, as
// a cycle from a day. Only a yearly one uses month.
func (l Limit) AppendCycle(dst []byte, month time.Month, day int) []byte {
	if dst = append(dst, l.text...); l.Yearly() {
		dst = strconv.AppendInt(append(dst, ",month="...), int64(month), 10)
	}
	return strconv.AppendInt(append(dst, ",day="...), int64(day), 10)
}

// cycleOption reads the value of day or month.
func (p *exprParser) cycleOption(c *calendar, name string, at int) {
	s := p.until(",")
	n, _ := strconv.Atoi(s)
	if name == "day" {
		if c.day = n; n < 1 || n > 31 {
			p.failAt(at, "day must be 1 to 31, not %s", strconv.Quote(s))
		}
		return
	}
	for m := time.January; m <= time.December; m++ {
		if n == int(m) || strings.EqualFold(s, m.String()) || strings.EqualFold(s, m.String()[:3]) {
			c.month = m
			return
		}
	}
	p.failAt(at, "month must be 1 to 12 or a name such as apr, not %s", strconv.Quote(s))
}

// completeCycle gives a year that has only one of its two options the other.
func (c *calendar) completeCycle() {
	if c != nil && c.unit == unitYear && (c.day > 0 || c.month > 0) {
		c.day, c.month = max(1, c.day), max(time.January, c.month)
	}
}

// nextEnd is the end of the window that date lies in, for a record whose last window ended at
// previous. That is 0 without a record.
func (l Limit) nextEnd(date, previous int64) int64 {
	end := l.windowEnd(date)
	if c := l.calendar; l.Cyclic() && previous != 0 && c.window(date).start < previous {
		return max(end, l.EndAfter(previous))
	}
	return end
}

// EndAfter is the end of the calendar window that follows one that ended on a date.
func (l Limit) EndAfter(previous int64) int64 {
	if l.Cyclic() {
		previous += l.calendar.unit.shortest() - 1
	}
	return l.calendar.window(previous).end
}

// Longer reports whether the calendar windows of l have a longer unit than those of other.
func (l Limit) Longer(other Limit) bool { return l.calendar.unit > other.calendar.unit }

// Lingers is for how long after a cycle's end the next one depends on it.
func (l Limit) Lingers() int64 { return l.calendar.unit.shortest() + 4*dayLength }

// WindowEnd returns the date on which the window of a fixed limit's state ends, or 0 without a state.
func (s State) WindowEnd() int64 {
	if len(s.Head) < fixedSize {
		return 0
	}
	return word(s.Head, 0)
}

// UnusedUntil returns the state of a fixed limit with nothing used in a window that ends on a date.
func UnusedUntil(end int64) State {
	return State{Head: appendWord(appendWord(make([]byte, 0, fixedSize), end), 0)}
}

// linger keeps the record of a cycle until the window after its own is over.
func (l Limit) linger(e *Effect, end, offset int64) {
	if l.Cyclic() {
		e.Expiry = end - offset + l.Lingers()
	}
}

// Period is a window of a fixed limit, in ns since 1970 by the date.
type Period struct {
	Start, End int64
	Used       int64
}

// PeriodAt returns the window that a fixed limit counts in at now, given its state.
func (l *Limit) PeriodAt(s State, now, offset int64) Period {
	date, shift := now+offset, int64(0)
	if l.calendar == nil {
		date, shift = now, offset
	}
	end, used, ok := l.readFixed(new(ledgers).split(Fixed, s.Head))
	if !ok {
		end, used = 0, 0
	}
	previous := int64(0)
	if date >= end {
		previous, end, used = end, l.nextEnd(date, end), 0
	}
	start := end - l.period
	if c := l.calendar; c != nil {
		w := c.present(date)
		if w.end != end {
			w = c.window(end - 1)
		}
		switch start = w.start; {
		case w.end != end: // the day has changed since it began
			start = end - (w.end - w.start)
		case start > date && previous != 0: // the long window after such a change
			start = previous
		}
	}
	return Period{min(start, date) + shift, end + shift, used}
}
