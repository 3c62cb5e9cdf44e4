package calltrace

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// endOfTime is the first second that the limiters are not made for, in 2116.
const endOfTime = 1 << 62 / 1_000_000_000

var (
	errFormat = errors.New("neither a number like 12.5 nor a date like 2026-03-28T12:00:00Z")
	errRange  = errors.New("out of range: from 1970 to 2116")
)

// unitDigits is the number of digits of a current Unix time in each unit.
var unitDigits = map[string]int{"s": 10, "ms": 13, "us": 16, "ns": 19}

var unitOfDigits = map[int]string{13: "ms", 16: "us", 19: "ns"}

// timeParser reads the times of one trace.
//
// A numeric time is in seconds, unless the column's name or --time-unit gives a unit. A number of
// 13, 16 or 19 digits is Unix time in ms, µs or ns. For a spreadsheet's day numbers, such as
// 46095.41667, pass --time-unit day. Dates may be in the usual ISO, HTTP and log formats, and are
// in UTC unless they have an offset or you pass --time-zone. 04.03.2026 has the day first, and
// 03/04/2026 needs --date-order.
type timeParser struct {
	unit         string // of numbers; "": by their size
	order        string
	zone         *time.Location
	decimalComma bool // 1,500 is 1.5
	warn         func(format string, args ...any)

	inferred string // the unit of the first number
}

func (p *timeParser) parse(s string) (int64, error) {
	if plain := expand(s); plain != s {
		if len(plain) >= unitDigits["s"] && isDigits(plain) && strings.IndexAny(s, "eE") < unitDigits["s"] {
			p.warn("time %s has few digits; a spreadsheet may have rounded it", s)
		}
		s = plain
	}
	whole, fraction, point := strings.Cut(strings.Replace(s, ",", ".", 1), ".")
	switch {
	case s == "":
		return 0, errors.New("missing")
	case !isDigits(whole) || point && !isDigits(fraction):
		return p.date(s)
	case !p.decimalComma && strings.Contains(s, ",") && len(fraction) == 3 && len(whole) <= 3 && whole != "0":
		return 0, errors.New("ambiguous: write a decimal point and no thousands separator")
	}
	return p.number(strings.TrimLeft(whole, "0"), fraction)
}

func (p *timeParser) number(whole, fraction string) (int64, error) {
	unit := p.unit
	if unit == dayUnit {
		return p.dayNumber(whole, fraction)
	}
	if unit == "" {
		unit = cmp.Or(unitOfDigits[len(whole)], "s")
		if p.inferred == "" && len(whole) == len(firstDay) && whole >= firstDay && whole < lastDay {
			p.warn("reading times as seconds, but %s may be a spreadsheet's day number; if so, pass --time-unit day", whole)
		}
		if p.inferred = cmp.Or(p.inferred, unit); unit != p.inferred {
			return 0, fmt.Errorf("apparently in %s, but earlier times were read as %s; set --time-unit", unit, p.inferred)
		}
		if unit != "s" {
			p.warn("reading times as Unix time in %s; change this with --time-unit", unit)
		}
	}
	places := unitDigits["ns"] - unitDigits[unit]
	fraction += "0000000000"
	ns, err := strconv.ParseInt("0"+whole+fraction[:places], 10, 64)
	if err != nil || ns/1e9 >= endOfTime {
		return 0, fmt.Errorf("%w; if it is not in %s, set --time-unit", errRange, unit)
	}
	if fraction[places] >= '5' { // printed floats, such as 0.7999999999999999
		ns = min(ns+1, endOfTime*1e9-1)
	}
	return ns, nil
}

// Spreadsheets store a time as the days since 30 December 1899, without a zone.
const (
	dayUnit  = "day"
	firstDay = "36526" // 2000
	lastDay  = "54789" // 2050
)

func (p *timeParser) dayNumber(whole, fraction string) (int64, error) {
	days, err := strconv.ParseInt("0"+whole, 10, 32)
	if err != nil {
		return 0, errRange
	}
	share, _ := strconv.ParseFloat("0."+fraction, 64)
	ms := int(math.Round(share * 86_400_000))
	t := time.Date(1899, 12, 30+int(days), 0, 0, ms/1000, ms%1000*1e6, cmp.Or(p.zone, time.UTC))
	if t.Unix() < 0 || t.Unix() >= endOfTime {
		return 0, errRange
	}
	if p.zone == nil {
		p.warn("reading times without an offset as UTC; change this with --time-zone")
	}
	return t.UnixNano(), nil
}

// timeOfDay reports whether s starts with hours and a colon, and so needs a date.
func timeOfDay(s string) bool {
	colon := strings.IndexByte(s, ':')
	return colon == 1 || colon == 2
}

func isDigits(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }

var (
	clock = regexp.MustCompile(`\d:\d\d`)
	// dateTime splits upper-case text into date, time of day, AM or PM, and offset. It
	// takes no zone abbreviation alone other than UTC and GMT, because they are ambiguous.
	dateTime = regexp.MustCompile(`^(?:(?:MON|TUE|WED|THU|FRI|SAT|SUN)[A-Z]*,? )?(.+?)` +
		`(?:(?:,? |[T:_])(\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?) ?([AP]M)? ?(?:(Z|UTC|GMT)|(?:UTC|GMT)?([+-]\d\d(?::?\d\d)?)(?: [A-Z]+)?)?)?$`)
	yearLast    = regexp.MustCompile(`^\d\d?([/.-])\d\d?[/.-]\d\d(\d\d)?$`)
	datePunct   = strings.NewReplacer(", ", " ", "/", " ", "-", " ", ".", " ")
	dateLayouts = map[string][]string{
		"":    {"2006 1 2", "2 Jan 2006", "Jan 2 2006", "2 January 2006", "January 2 2006"},
		"dmy": {"2 1 2006", "2 1 06"},
		"mdy": {"1 2 2006", "1 2 06"},
	}
)

func (p *timeParser) date(s string) (int64, error) {
	t, err := time.Parse(time.RFC3339, s)
	if err != nil {
		t, err = time.Parse("20060102T150405Z0700", s)
	}
	if err != nil {
		t, err = p.looseDate(strings.ToUpper(strings.Trim(s, "[]")))
	}
	if err == nil && (t.Unix() < 0 || t.Unix() >= endOfTime) {
		err = errRange
	}
	return t.UnixNano(), err
}

func (p *timeParser) looseDate(s string) (time.Time, error) {
	m := dateTime.FindStringSubmatch(s)
	if m == nil {
		return time.Time{}, errFormat
	}
	date, timeOfDay, half, offset := m[1], cmp.Or(m[2], "0:00"), m[3], strings.ReplaceAll(m[5], ":", "")
	order := ""
	if d := yearLast.FindStringSubmatch(date); d != nil {
		if order = p.order; order == "" && d[1] == "." && d[2] != "" {
			order = "dmy"
		} else if order == "" {
			return time.Time{}, errors.New("in a format that needs --date-order dmy or mdy")
		}
	}
	if strings.Count(timeOfDay, ":") == 1 {
		timeOfDay += ":00"
	}
	layout, zone := " 15:04:05", cmp.Or(p.zone, time.UTC)
	if half != "" {
		layout = " 3:04:05PM"
	}
	if m[4] != "" {
		offset = "+00"
	}
	layout += "-0700"[:len(offset)]
	for _, day := range dateLayouts[order] {
		if t, err := time.ParseInLocation(day+layout, datePunct.Replace(date)+" "+timeOfDay+half+offset, zone); err == nil {
			if offset == "" && p.zone == nil {
				p.warn("reading times without an offset as UTC; change this with --time-zone")
			}
			return t, nil
		}
	}
	return time.Time{}, errFormat
}
