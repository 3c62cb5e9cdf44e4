package model

import (
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"limitd/trace"
)

// Limit is a limit under which a record is charged.
type Limit struct {
	Identity
	Burst    int64 // in units: a bucket's burst, or a counter's limit
	Interval int64 // a bucket's time per unit; 0 for a counter
}

// ThrottleLimit returns the limit of a CL.THROTTLE.
func ThrottleLimit(interval, burst int64) Limit {
	return Limit{Identity: throttleIdentity, Interval: interval, Burst: burst}
}

// LimitOf returns the limit of a traced take. It is an error if the node has read other numbers from
// the expression than the model does.
func LimitOf(c *trace.Call) (Limit, error) {
	if c.Algorithm == Throttle {
		return ThrottleLimit(c.Interval, c.Burst), nil
	}
	l, err := ParseLimit(c.Limit)
	if err != nil {
		return l, err
	}
	if l.Algorithm != c.Algorithm || l.Burst != c.Burst || l.Interval != c.Interval {
		return l, fmt.Errorf("limit %q is traced as algorithm %d, burst %d, interval %d", c.Limit, c.Algorithm, c.Burst, c.Interval)
	}
	return l, nil
}

var algorithms = map[string]uint8{"gcra": GCRA, "token": Token, "leaky": Leaky, "fixed": Fixed, "sliding": Sliding, "log": Log}

// ParseLimit parses the limit expressions that the model knows:
//
//	[algorithm:]count/period[,burst=n][,queue=n]
//	fixed:count/unit[,tz=zone][,start=weekday][,hour=n]
func ParseLimit(text string) (Limit, error) {
	l, err := parseLimit(text)
	if err != nil {
		return Limit{}, fmt.Errorf("limit %q: %w", text, err)
	}
	return l, nil
}

func parseLimit(text string) (Limit, error) {
	name, rest, named := strings.Cut(text, ":")
	if !named {
		name = "gcra"
		rest = text
	}
	algorithm, known := algorithms[name]
	if !known {
		return Limit{}, errors.New("no such algorithm")
	}
	fields := strings.Split(rest, ",")
	options := fields[1:]
	countText, period, hasPeriod := strings.Cut(fields[0], "/")
	units, err := strconv.ParseInt(countText, 10, 64)
	if !hasPeriod || err != nil || units < 1 {
		return Limit{}, errors.New("no count and period")
	}
	calendar, isCalendar := defaultCalendar(period)
	if isCalendar && algorithm == Fixed {
		return calendarLimit(units, calendar, options)
	}
	return periodLimit(algorithm, units, parseDuration(period), options)
}

// calendarLimit returns the limit of so many units in each window of a calendar.
func calendarLimit(units int64, calendar Calendar, options []string) (Limit, error) {
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		valid := calendar.setOption(name, value)
		if !valid {
			return Limit{}, errors.New("no such option of a calendar")
		}
	}
	return Limit{Identity: Identity{Algorithm: Fixed, Calendar: calendar}, Burst: units}, nil
}

// periodLimit returns the limit of so many units per period.
func periodLimit(algorithm uint8, units, period int64, options []string) (Limit, error) {
	if period == 0 {
		return Limit{}, errors.New("no period that this model knows")
	}
	l := Limit{Identity: Identity{Algorithm: algorithm, Period: period}, Burst: units}
	if l.isBucket() { // rounded up, so that the rate is never more than was asked for
		l.Interval = new(big.Int).Div(big.NewInt(period+units-1), big.NewInt(units)).Int64()
	}
	if algorithm == Leaky {
		l.Burst = 1 // without a queue
	}
	takesBurst := algorithm == GCRA || algorithm == Token
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		n, err := strconv.ParseInt(value, 10, 64)
		switch {
		case err != nil:
			return Limit{}, errors.New("an option without a number")
		case name == "burst" && takesBurst:
			l.Burst = n
		case name == "queue" && algorithm == Leaky:
			l.Burst = n + 1
		default:
			return Limit{}, errors.New("no such option")
		}
	}
	return l, nil
}

var durationUnits = map[string]int64{
	"ms": nsPerSecond / 1000,
	"s":  nsPerSecond,
	"m":  60 * nsPerSecond,
	"h":  60 * 60 * nsPerSecond,
	"d":  24 * 60 * 60 * nsPerSecond,
	"w":  7 * 24 * 60 * 60 * nsPerSecond,
}

// parseDuration parses numbers with units, such as 1m30s. It returns 0 if the text is invalid.
func parseDuration(text string) (sum int64) {
	for text != "" {
		var digits, letters string
		digits, text = cutLeading(text, "0123456789")
		letters, text = cutLeading(text, "abcdefghijklmnopqrstuvwxyz")
		n, err := strconv.ParseInt(digits, 10, 64)
		unit, known := durationUnits[letters]
		if err != nil || !known || n > maxPeriod/unit {
			return 0
		}
		sum += n * unit
	}
	return sum
}

// cutLeading splits text before its first character that is not in set.
func cutLeading(text, set string) (leading, rest string) {
	rest = strings.TrimLeft(text, set)
	return text[:len(text)-len(rest)], rest
}
