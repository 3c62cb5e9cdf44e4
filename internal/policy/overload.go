package policy

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"
)

// SignalTTL is how long a signal, and a limit adapted from it, is kept after the last report.
const SignalTTL = int64(time.Hour)

// Signal is a report on the health of a protected service. The values are in millionths,
// or -1 if they were not reported.
type Signal struct{ P99, Errors, Load int64 }

const (
	maxP99  = 1e9
	maxLoad = 1e3
)

// ParseSignal reads the arguments p99_ms=n, errors=x and load=x.
func ParseSignal(args [][]byte) (Signal, error) {
	s := Signal{-1, -1, -1}
	if len(args) == 0 {
		return s, errors.New("a signal needs at least one of p99_ms=n, errors=x and load=x")
	}
	for _, arg := range args {
		a, _ := ParseAttr(arg)
		var into *int64
		var most float64
		switch string(a.Name) {
		case "p99_ms":
			into, most = &s.P99, maxP99
		case "errors":
			into, most = &s.Errors, 1
		case "load":
			into, most = &s.Load, maxLoad
		}
		if into == nil || *into >= 0 {
			return s, fmt.Errorf("unexpected %.64q: use p99_ms=n, errors=x and load=x, each at most once", arg)
		}
		x, err := strconv.ParseFloat(string(a.Value), 64)
		if err != nil || !(x >= 0 && x <= most) {
			return s, fmt.Errorf("%s must be a number from 0 to %.0f, not %.64q", a.Name, most, a.Value)
		}
		*into = millionths(x)
	}
	return s, nil
}

func millionths(x float64) int64 { return int64(math.Round(x * million)) }

// Adaptive adjusts a limit by additive increase and multiplicative decrease.
type Adaptive struct {
	Min, Max int64

	step, factor, interval int64
	healthy, unhealthy     Signal
}

// Level is the state of an adaptive limit.
type Level struct {
	Limit int64
	Due   int64 // time of the next adjustment
}

// Adjust applies a report. It acts on one report per interval. A report may be a tenth of
// the interval early, so that a sender with the same period is not skipped for its jitter.
func (a *Adaptive) Adjust(l Level, s Signal, now int64) Level {
	switch {
	case now < l.Due-a.interval/10, s.P99 < 0 && s.Errors < 0:
		return l
	case s.P99 > a.unhealthy.P99 || s.Errors > a.unhealthy.Errors:
		l.Limit = max(a.Min, scale(l.Limit, a.factor))
	case s.P99 < a.healthy.P99 && s.Errors < a.healthy.Errors:
		l.Limit += min(a.step, a.Max-l.Limit)
	}
	l.Due = max(l.Due, now) + a.interval
	return l
}

// Shed denies the least important calls first as load rises.
type Shed struct {
	Signal []byte

	attr              int
	priorities        map[string]int64
	from, step, stale int64
}

// shedLevels is the lowest priority that is still admitted when shedding begins.
const shedLevels = 5

// Denies reports whether a priority is shed at a load that was reported age ago.
func (s *Shed) Denies(priority, load, age int64) bool {
	return age <= s.stale && priority > 0 && load >= s.from && load-s.from > (shedLevels-min(priority, shedLevels+1))*s.step
}
