package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"limitd/bench/load"
	"limitd/internal/base/osutil"
)

const (
	loadWarmup = time.Second
	loadTime   = 5 * time.Second
)

// command makes calls as RESP: words, with one key of many behind a prefix.
type command struct {
	before, after []string
	keys          int
	name          func(int) string // of a key; nil: keyName
}

func (c command) next() func([]byte, *rand.Rand) []byte {
	head := fmt.Appendf(nil, "*%d\r\n", len(c.before)+1+len(c.after))
	for _, w := range c.before {
		head = bulk(head, w)
	}
	var tail []byte
	for _, w := range c.after {
		tail = bulk(tail, w)
	}
	name := c.name
	if name == nil {
		name = keyName
	}
	return func(b []byte, rnd *rand.Rand) []byte {
		b = append(b, head...)
		b = bulk(b, name(rnd.IntN(c.keys)))
		return append(b, tail...)
	}
}

func bulk(b []byte, w string) []byte {
	b = append(b, '$')
	b = strconv.AppendInt(b, int64(len(w)), 10)
	b = append(b, "\r\n"...)
	b = append(b, w...)
	return append(b, "\r\n"...)
}

// plan is a load for this run's length.
func (e *env) plan(p load.Plan) load.Plan {
	p.Warmup = max(loadWarmup/2, time.Duration(float64(loadWarmup)*e.scale))
	p.Time = max(time.Second, time.Duration(float64(loadTime)*e.scale))
	return p
}

// shortRounds is how many short rounds replace one of full length, in the rows that use [env.short].
const shortRounds = 5

const shortestRound = 400 * time.Millisecond

// short is a load for one short round. The machine's speed changes within seconds, so the two
// sides of a ratio are compared best when they alternate quickly.
func (e *env) short(p load.Plan) load.Plan {
	full := e.plan(p)
	p.Warmup = loadWarmup / 10
	p.Time = max(shortestRound, full.Time/shortRounds)
	return p
}

// underQuota is short for servers with a CPU quota, whose queues fill and drain slowly.
func underQuota(p load.Plan) load.Plan {
	p.Warmup, p.Time = 500*time.Millisecond, 1500*time.Millisecond
	return p
}

// drive runs a load that must be answered without an error, all calls allowed or none.
func drive(ctx context.Context, p load.Plan, allowed bool) (*load.Result, error) {
	r, err := load.Run(ctx, p)
	switch {
	case err != nil:
		return nil, err
	case r.Errors > 0:
		return nil, fmt.Errorf("%d of the calls at %v failed: %s", r.Errors, p.Addrs, r.FirstError)
	case r.Allowed+r.Denied == 0 && p.Time >= shortestRound: // one slow sync can fill a shorter load
		return nil, fmt.Errorf("no call at %v was answered within %v", p.Addrs, p.Time)
	case allowed && r.Denied > 0, !allowed && r.Allowed > 0:
		return nil, fmt.Errorf("%d calls at %v were allowed and %d denied", r.Allowed, p.Addrs, r.Denied)
	}
	return r, nil
}

func micro(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

func pause(ctx context.Context, d time.Duration) error {
	osutil.Sleep(ctx, d)
	return ctx.Err()
}
