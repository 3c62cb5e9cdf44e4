package explain

import (
	"fmt"
	"math"

	"limitd/algo"
	"limitd/internal/cli/calltrace"
)

// record is the state of one key, as a node would keep it.
type record struct {
	state  []byte
	expiry int64
}

// decide decides a call, and keeps what it changes.
func (r *record) decide(l algo.Limit, now, cost int64, buf []byte) algo.Verdict {
	if now >= r.expiry {
		r.state = r.state[:0]
	}
	v, e := l.Decide(r.state, now, 0, cost, buf)
	switch e.Op {
	case algo.Replace:
		r.state = append(r.state[:0], e.State...)
	case algo.Splice:
		r.state = append(r.state[e.Drop:len(r.state)-e.Cut], e.State...)
	}
	if e.Op != algo.None {
		r.expiry = e.Expiry
	}
	return v
}

// said is the longest of some durations, and the call that was told it.
type said struct {
	ns   int64
	call calltrace.Call
}

func (s *said) hear(ns int64, c calltrace.Call) {
	if ns > s.ns {
		*s = said{ns, c}
	}
}

// replay is what became of a trace so far. It grows with the keys, not the calls.
type replay struct {
	limit       algo.Limit
	keys        map[string]*replayKey
	keyColumn   string // "": none
	buf         [64]byte
	first, last calltrace.Call

	calls                            int64
	admitted, denied, peeks, refunds int64 // calls; an admission or denial is of 1 unit or more
	unitsIn, unitsOut, unitsBack     int64 // admitted, denied, of refunds as they were asked for
	impossible                       int64 // calls that can never pass
	wait, delay                      said
	window                           *windowMax // of the key with the fullest window
	plot                             plot
}

func newReplay(l algo.Limit) *replay {
	return &replay{limit: l, keys: map[string]*replayKey{}, window: &windowMax{}}
}

// windowLength is the length of the windows in which admissions are counted: the
// period. Of calendar windows, a length that no such window is much shorter than.
func windowLength(l algo.Limit) int64 {
	if days := map[string]int64{"day": 1, "week": 7, "month": 28, "year": 365}[l.Period()]; days > 0 {
		return days * day
	}
	return l.PeriodLength()
}

// call decides the next call of the trace.
func (r *replay) call(c calltrace.Call) (algo.Verdict, error) {
	k, err := r.key(c.Key)
	if err != nil {
		return algo.Verdict{}, err
	}
	k.calls++
	v := k.decide(r.limit, c.At, c.Cost, r.buf[:0])
	if r.calls == 0 {
		r.first = c
	}
	r.last = c
	r.calls++
	switch {
	case c.Cost < 0:
		r.refunds++
		r.unitsBack -= c.Cost
	case c.Cost == 0:
		r.peeks++
	case v.Allowed:
		r.admitted++
		r.unitsIn += c.Cost
		if k.window.add(c, c.Cost); k.window.most > r.window.most {
			r.window = &k.window
		}
	default:
		r.denied++
		k.denied++
		r.unitsOut += c.Cost
	}
	if min(r.unitsIn, r.unitsOut, r.unitsBack) < 0 { // it has wrapped: one addition is at most 2^61
		return v, fmt.Errorf("the total cost exceeds %d", int64(math.MaxInt64))
	}
	if v.RetryAfter == algo.Never {
		r.impossible++
	}
	r.wait.hear(v.RetryAfter, c)
	r.delay.hear(v.Delay, c)
	r.plot.add(c.At-r.first.At, max(0, c.Cost), v.Allowed)
	return v, nil
}
