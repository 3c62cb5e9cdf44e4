package client

import (
	"fmt"
	"math"
	"time"
)

// forever is longer than any real wait, and leaves room to add to it.
const forever = time.Duration(math.MaxInt64 / 2)

// parser remembers whether a reply lacked a field.
type parser struct{ bad bool }

func field[T any](p *parser, list []any, i int) (v T) {
	ok := false
	if i < len(list) {
		v, ok = list[i].(T)
	}
	p.bad = p.bad || !ok
	return v
}

func (p *parser) duration(list []any, i int) time.Duration {
	ms := field[int64](p, list, i)
	if ms < 0 {
		return Never
	}
	return time.Duration(min(ms, forever.Milliseconds())) * time.Millisecond
}

// limit reads the five fields that describe one limit, from position i.
func (p *parser) limit(list []any, i int) Decision {
	return Decision{
		Limit: field[int64](p, list, i), Remaining: field[int64](p, list, i+1),
		RetryAfter: p.duration(list, i+2), ResetAfter: p.duration(list, i+3), Delay: p.duration(list, i+4),
	}
}

// tightest summarises the limits in a reply of RL.TAKEALL.
func (p *parser) tightest(list []any) (d Decision) {
	deniedBy, parts, delay := int(field[int64](p, list, 1)), list[min(4, len(list)):], time.Duration(0)
	for i := range parts {
		part := p.limit(field[[]any](p, parts, i), 0)
		part.Index, delay = i, max(delay, part.Delay)
		if i == 0 || i == deniedBy || deniedBy < 0 && part.Remaining < d.Remaining {
			d = part
		}
	}
	d.RetryAfter, d.Delay = p.duration(list, 2), delay
	return d
}

func parseDecision(command, reply any) (d Decision, err error) {
	p := &parser{}
	list, _ := reply.([]any)
	if command == "RL.TAKEALL" || command == "RL.RESERVE" {
		d = p.tightest(list)
	} else {
		d = p.limit(list, 1)
	}
	if d.Allowed, d.Reason = field[int64](p, list, 0) == 1, ReasonOK; !d.Allowed {
		d.Reason = ReasonRate
	}
	if command == "RL.CHECK" {
		d.Rule, d.Reason = field[string](p, list, 7), Reason(field[string](p, list, 8))
		if !d.Allowed && d.Reason != ReasonDegraded { // without a quorum, time may stand still
			d.at = field[int64](p, list, 6)
		}
		if len(list) > 10 {
			d.headers = field[string](p, list, 10)
		}
		flags := field[[]any](p, list, 9)
		for i := range flags {
			d.Flags = append(d.Flags, field[string](p, flags, i))
		}
	}
	if p.bad {
		return Decision{}, fmt.Errorf("limitd: unexpected reply to %s: %.200q", command, fmt.Sprint(reply))
	}
	return d, nil
}
