package model

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for machines without a time zone database
)

// Calendar divides time into days, weeks, months or years. A window begins when the clocks of the
// zone first show Hour, or a later time, on its first day. That also defines it when a change of the
// clocks skips or repeats the hour.
//
// The model takes cluster time for the date. It does not know RL.CLUSTER CALENDAR, which separates them.
type Calendar struct {
	Unit  uint8 // an index of calendarUnits; 0 means no calendar
	First uint8 // the first day of a week; 0 is Sunday
	Hour  uint8
	Zone  string
}

var (
	calendarUnits = []string{"", "day", "week", "month", "year"}
	weekdays      = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
)

const (
	hoursPerDay = 24
	daysPerWeek = 7

	// shortestWindow is a lower bound for any calendar window, even a day on which the clocks change.
	shortestWindow = int64(22 * time.Hour)
)

// defaultCalendar returns the calendar of a unit without options, or false if there is no such unit.
func defaultCalendar(unit string) (Calendar, bool) {
	i := slices.Index(calendarUnits, unit)
	if i <= 0 {
		return Calendar{}, false
	}
	return Calendar{Unit: uint8(i), First: uint8(time.Monday), Zone: "UTC"}, true
}

// setOption applies an option of a limit expression, and reports whether it is valid. If it is not,
// the calendar must not be used.
func (c *Calendar) setOption(name, value string) bool {
	switch name {
	case "tz":
		c.Zone = value
		_, err := time.LoadLocation(value)
		return err == nil && value != "Local"
	case "start":
		day := slices.Index(weekdays, value)
		c.First = uint8(day)
		return day >= 0 && calendarUnits[c.Unit] == "week"
	case "hour":
		hour, err := strconv.ParseUint(value, 10, 8)
		c.Hour = uint8(hour)
		return err == nil && hour < hoursPerDay
	}
	return false
}

// text returns the calendar as in expressions and RL.LIST: the unit, and the options that differ
// from their defaults.
func (c Calendar) text() string {
	var b strings.Builder
	b.WriteString(calendarUnits[c.Unit])
	if c.Zone != "UTC" {
		b.WriteString(",tz=" + c.Zone)
	}
	if c.First != uint8(time.Monday) {
		b.WriteString(",start=" + weekdays[c.First])
	}
	if c.Hour > 0 {
		fmt.Fprintf(&b, ",hour=%d", c.Hour)
	}
	return b.String()
}

// encode returns the calendar as a subkey has it.
func (c Calendar) encode() []byte { return append([]byte{c.Unit, c.First, c.Hour}, c.Zone...) }

// decodeCalendar is the inverse of encode.
func decodeCalendar(b []byte) (Calendar, error) {
	const zoneOffset = 3
	if len(b) <= zoneOffset {
		return Calendar{}, fmt.Errorf("%x is no calendar", b)
	}
	c := Calendar{Unit: b[0], First: b[1], Hour: b[2], Zone: string(b[zoneOffset:])}
	_, err := time.LoadLocation(c.Zone)
	validUnit := c.Unit > 0 && int(c.Unit) < len(calendarUnits)
	validStart := c.First < daysPerWeek && c.Hour < hoursPerDay
	if err != nil || !validUnit || !validStart {
		return c, fmt.Errorf("%x is no calendar: %v", b, err)
	}
	return c, nil
}

// lastWindows maps each Calendar to its most recent cachedWindow, because the search is slow.
var lastWindows sync.Map

type cachedWindow struct{ start, end int64 }

// window returns the window [start, end) that contains t.
func (c Calendar) window(t int64) (start, end int64) {
	if cached, ok := lastWindows.Load(c); ok {
		w := cached.(cachedWindow)
		if w.start <= t && t < w.end {
			return w.start, w.end
		}
	}
	loc, err := time.LoadLocation(c.Zone)
	if err != nil { // both parsers have verified the zone
		panic("model: a calendar that was not read: " + err.Error())
	}
	// Before Hour, t is not yet in the window of its own date. So start safely before that one.
	const firstCandidate = -2
	start = math.MinInt64
	for k := firstCandidate; ; k++ {
		end = c.windowStart(loc, t, k)
		if end > t {
			lastWindows.Store(c, cachedWindow{start, end})
			return start, end
		}
		start = end
	}
}

// windowStart returns the start of the k-th window after that of t's local date.
func (c Calendar) windowStart(loc *time.Location, t int64, k int) int64 {
	local := time.Unix(0, t).In(loc)
	year, month, day := local.Date()
	switch calendarUnits[c.Unit] {
	case "day":
		day += k
	case "week":
		daysIntoWeek := (int(local.Weekday()) - int(c.First) + daysPerWeek) % daysPerWeek
		day += k*daysPerWeek - daysIntoWeek
	case "month":
		month += time.Month(k)
		day = 1
	case "year":
		year += k
		month = time.January
		day = 1
	}
	reading := time.Date(year, month, day, int(c.Hour), 0, 0, 0, time.UTC).Unix()
	return firstShown(loc, reading) * nsPerSecond
}

// firstShown returns the first Unix second at which a zone's clocks show a reading or a later one.
// The reading is in seconds since those clocks showed 1970. They can be set back, so the search goes
// minute by minute, and is binary only within the last minute.
func firstShown(loc *time.Location, reading int64) int64 {
	const (
		minute        = 60
		maxZoneOffset = 17 * 60 * minute // no zone is this far from UTC
	)
	shown := func(t int64) bool {
		_, offset := time.Unix(t, 0).In(loc).Zone()
		return t+int64(offset) >= reading
	}
	t := reading - maxZoneOffset
	for !shown(t) {
		t += minute
	}
	return earliest(t-minute, t, shown)
}
