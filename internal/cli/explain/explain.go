// Package explain describes limits and replays call traces against them, without a server.
package explain

import (
	"fmt"
	"strings"
	"time"

	"limitd/algo"
	"limitd/limiter"
)

// row is a fact about a limit: its name, and one line or several.
type row struct {
	name  string
	lines []string
}

// Describe writes all that is to be known about a limit, in words.
func Describe(b *strings.Builder, l algo.Limit, date int64) {
	rows := append([]row{{"canonical", []string{l.String()}}}, explain(l, date)...)
	for _, r := range rows {
		for i, line := range r.lines {
			name := r.name
			if i > 0 {
				name = ""
			}
			fmt.Fprintf(b, "%-11s %s\n", name, line)
		}
	}
}

func explain(l algo.Limit, date int64) []row {
	switch {
	case l.Burst == 0 && l.Algorithm == algo.Fixed:
		return []row{
			{"algorithm", []string{"fixed with a limit of 0: a prepaid balance"}},
			{"passes", []string{"nothing, except what the caller's credits cover under a policy rule"}},
			{"denied", []string{"every other call: retry_after is -1"}},
			{"state", []string{"none; usage recorded under a higher limit is left as it is"}},
		}
	case l.Burst == 0:
		return []row{
			{"algorithm", []string{l.Algorithm.Name() + " with a limit of 0"}},
			{"passes", []string{"nothing"}},
			{"denied", []string{"every call: retry_after is -1"}},
			{"state", []string{"none; usage recorded under a higher limit is left as it is"}},
		}
	case l.Algorithm == algo.Fixed:
		return explainFixed(l, date)
	case l.Algorithm == algo.Sliding:
		return explainSliding(l)
	case l.Algorithm == algo.Log:
		return explainLog(l)
	}
	return explainBucket(l)
}

// explainBucket is for the three that keep one time: how long until the bucket is
// full, or the queue empty, again.
func explainBucket(l algo.Limit) []row {
	burst, step, full := l.Burst, spell(l.Interval), spell(l.Interval*l.Burst)
	algorithm := "gcra: a bucket of " + count(burst, "unit") + " that refills at a constant rate"
	passes := fmt.Sprintf("up to %d at once, after %s without calls", burst, full)
	switch l.Algorithm {
	case algo.Token:
		algorithm = "token: a bucket of " + count(burst, "token") + ", refilled by one every " + step
	case algo.Leaky:
		algorithm = fmt.Sprintf("leaky: a queue that releases one unit every %s, with room for %d more", step, burst-1)
		passes = fmt.Sprintf("up to %d at once, if the queue is empty", burst)
		if l.Undelayed() > 1 {
			algorithm = fmt.Sprintf("leaky: %d units without delay, then a queue of %d that releases one every %s", l.Undelayed(), burst-l.Undelayed(), step)
			passes = fmt.Sprintf("up to %d at once, after %s without calls", burst, full)
		}
		if burst == 1 {
			algorithm = "leaky: one every " + step + ", without a queue"
			passes = "never two at once"
		}
	}
	rate := fmt.Sprintf("%d per %s sustained, or one every %s", l.PerPeriod(), l.Period(), step)
	if l.Interval*l.PerPeriod() > l.PeriodLength() {
		rate += ", rounded up to the nanosecond"
	}
	worst := l.WorstCase()
	more := worst - burst // one by one, within the period
	worstLines := []string{
		anyPeriod(worst, l) + ": " + atOnceAndMore(burst, more, step),
		fmt.Sprintf("the next passes %s after the first", spell((more+1)*l.Interval)),
	}
	rows := []row{
		{"algorithm", []string{algorithm}},
		{"passes", []string{rate, passes}},
		{"worst case", worstLines},
		{"denied", append([]string{
			"retry_after is the time until the call would pass: at most " + step + " for one unit" + forAll(burst, full)},
			never(burst))},
	}
	if queue := burst - l.Undelayed(); l.Algorithm == algo.Leaky && queue > 0 {
		pace := "one unit every " + step
		if l.Undelayed() > 1 {
			pace = fmt.Sprintf("%d units at once, then one every %s", l.Undelayed(), step)
		}
		rows = append(rows, row{"allowed", []string{
			"delay says how long to wait before acting: at most " + spell(l.Interval*queue),
			fmt.Sprintf("callers that honor the delay use %s: at most %d in any %s", pace, worst-queue, l.Period())}})
	}
	return append(rows,
		row{"starts anew", []string{"gradually, one unit every " + step + "; the key expires when fully replenished, after at most " + full}},
		row{"state", []string{fmt.Sprintf("%d bytes per key", l.StateSize())}})
}

func explainFixed(l algo.Limit, date int64) []row {
	limit := l.Burst
	rows := []row{{"algorithm", []string{"fixed: a counter that starts at 0 in each window"}}}
	if _, _, ok := l.CalendarWindow(date); ok {
		rows = append(rows, explainCalendar(l, date)...)
	} else {
		period := l.Period()
		rows = append(rows,
			row{"passes", []string{fmt.Sprintf("%d in each window of %s, possibly all at once", limit, period)}},
			row{"worst case", []string{anyPeriod(l.WorstCase(), l) + fmt.Sprintf(": %d at the end of a window, %d at the beginning of the next", limit, limit)}},
			row{"denied", []string{"retry_after is the time until the window ends: at most " + period, never(limit)}},
			row{"starts anew", []string{
				"all at once, when a window ends: every " + period + " of cluster time, counted from 1970",
				"cluster time can differ from the date: for calendar windows, write " + fmt.Sprintf("fixed:%d/day", limit)}})
	}
	if l.Cyclic() {
		rows = append(rows, row{"new day", []string{"changing the day refills nothing: the open " + l.Period() + " keeps its end, and the next is not shorter than a whole one"}})
	}
	if l.Monthly() || l.Yearly() {
		rows = append(rows, row{"credits", []string{"under a policy rule, a caller's credits are spent once these " + count(limit, "unit") + " are used"}})
	}
	return append(rows, row{"state", []string{"16 bytes per key: the end of the window, and a counter"}})
}

func explainSliding(l algo.Limit) []row {
	limit, period := l.Burst, l.Period()
	worst := ": only 1, as with log"
	if l.WorstCase() > 1 {
		worst = fmt.Sprintf(": %d at the end of a window, %d just before the end of the next", limit, l.WorstCase()-limit)
	}
	// The longest wait for one unit: all was taken at the beginning of a window.
	wait := spell(l.PeriodLength() + (l.PeriodLength()-1)/limit + 1)
	waitAll := spell(2 * l.PeriodLength())
	rate := fmt.Sprintf("%d per %s", limit-1, period)
	if limit == 1 {
		rate = "1 per " + waitAll
	}
	sustained := fmt.Sprintf("%s, because the older window's share is rounded up; round=down sustains %d per %s", rate, limit, period)
	if l.RoundsDown() {
		wait, waitAll = spell(l.PeriodLength()+1), spell(2*l.PeriodLength()-(l.PeriodLength()-1)/limit)
		sustained = fmt.Sprintf("%d per %s: evenly spaced calls below that rate are never denied", limit, period)
	}
	return []row{
		{"algorithm", []string{"sliding: two window counters, the older one weighted by its overlap with the last " + period}},
		{"passes", []string{fmt.Sprintf("%d in the last %s, estimated as if the older window's calls were evenly spaced", limit, period)}},
		{"sustained", []string{sustained}},
		{"worst case", []string{anyPeriod(l.WorstCase(), l) + worst}},
		{"denied", []string{
			"retry_after is the time until the call would pass: at most " + wait + " for one unit" + forAll(limit, waitAll),
			never(limit)}},
		{"starts anew", []string{"gradually, as the older window slides out; the key expires after at most " + spell(2*l.PeriodLength())}},
		{"state", []string{"24 bytes per key: the start of the window, and two counters"}},
	}
}

func explainLog(l algo.Limit) []row {
	entry := algo.LogEntry
	if l.Burst > algo.PlainLogEntries {
		entry = algo.IndexedLogEntry
	}
	limit, period := l.Burst, l.Period()
	rows := []row{
		{"algorithm", []string{"log: the time of each admitted call of the last " + period}},
		{"passes", []string{fmt.Sprintf("%d in the last %s, possibly all at once", limit, period)}},
		{"worst case", []string{anyPeriod(l.WorstCase(), l) + ": the limit is exact"}},
		{"denied", []string{
			"retry_after is the time until enough of the oldest calls are " + period + " old: at most " + period, never(limit)}},
		{"starts anew", []string{"each call expires " + period + " after it was admitted"}},
		{"state", []string{
			fmt.Sprintf("%d bytes for each admitted call of the last %s: at most %d bytes per key", entry, period, l.StateSize())}},
	}
	if most := limiter.DefaultConfig().MaxLogEntries; limit > int64(most) {
		rows = append(rows, row{"warning", []string{
			fmt.Sprintf("the limit exceeds limits.max_log_entries, %d by default: further calls in a period fail instead of being admitted", most),
			"raise that setting, or use sliding"}})
	}
	return rows
}

// anyPeriod says how much in any window of the period. A window has one of its two
// ends: of two calls that are exactly a period apart it never holds both.
func anyPeriod(units int64, l algo.Limit) string {
	return count(units, "unit") + " in any " + l.Period()
}

func atOnceAndMore(burst, more int64, step string) string {
	if more == 0 {
		return fmt.Sprintf("%d at once, and no more", burst)
	}
	return fmt.Sprintf("%d at once, and %d more, one every %s", burst, more, step)
}

// forAll is the wait for as many units as can pass at once, if these are not one.
func forAll(units int64, wait string) string {
	if units == 1 {
		return ""
	}
	return fmt.Sprintf(", %s for %d", wait, units)
}

func never(most int64) string {
	return fmt.Sprintf("a call of more than %s can never pass: retry_after is -1", count(most, "unit"))
}

// dateFormat has the offset, since a zone's days differ by it.
const dateFormat = "Mon 2006-01-02 15:04 -07:00"

// explainCalendar has the windows as of date, and the next ones.
func explainCalendar(l algo.Limit, date int64) []row {
	limit, unit := l.Burst, l.Period()
	loc, begins := calendarOf(l)
	var lines []string
	for i, what := range []string{"now since", "next from", "then from", "then from"} {
		start, end, _ := l.CalendarWindow(date)
		if end <= date { // behind the last one that is known, in 2116
			break
		}
		lines = append(lines, fmt.Sprintf("%s %s, %s long", what, time.Unix(0, start).In(loc).Format(dateFormat), spellDays(end-start)))
		if i == 0 {
			lines[0] += ", " + spellDays(end-date) + " left"
		}
		date = end
	}
	return []row{
		{"passes", []string{
			fmt.Sprintf("%d in each %s, possibly all at once", limit, unit),
			fmt.Sprintf("a %s begins %s, by the date in %s", unit, begins, loc)}},
		{"worst case", []string{
			fmt.Sprintf("%s around the beginning of a %s: %d just before, %d just after", count(l.WorstCase(), "unit"), unit, limit, limit),
			fmt.Sprintf("this bounds any interval no longer than the shortest %s it overlaps", unit)}},
		{"denied", []string{"retry_after is the time until the " + unit + " ends", never(limit)}},
		{"starts anew", append([]string{"all at once, when a " + unit + " begins"}, lines...)},
	}
}

// calendarOf is the zone of a limit's windows, and when they begin, in words.
func calendarOf(l algo.Limit) (*time.Location, string) {
	id, err := algo.ReadIdent(l.Ident())
	if err != nil {
		panic(err) // Parse made it
	}
	loc, err := algo.LoadZone(id.Zone)
	if err != nil {
		panic(err) // Parse has loaded it
	}
	day := ""
	switch l.Period() {
	case "week":
		day = weekdayNames[id.Start] + " "
	case "month":
		day = "on its first day "
	case "year":
		day = "on January 1 "
	}
	if month, n := l.CycleStart(); l.Cyclic() {
		if day = fmt.Sprintf("on day %d ", n); l.Yearly() {
			day = fmt.Sprintf("on %s %d ", month, n)
		}
		if n > 28 && (l.Monthly() || n > time.Date(2001, month+1, 0, 0, 0, 0, 0, time.UTC).Day()) {
			day += "(or the last day of a shorter month) "
		}
	}
	return loc, fmt.Sprintf("%sat %02d:00", day, id.Hour)
}

var weekdayNames = map[string]string{
	"": "on Monday", "mon": "on Monday", "tue": "on Tuesday", "wed": "on Wednesday", "thu": "on Thursday",
	"fri": "on Friday", "sat": "on Saturday", "sun": "on Sunday",
}
