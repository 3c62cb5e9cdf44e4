package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"limitd/bench/load"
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

// steady is a load at a fixed rate of which a quantile counts, and so one that is not
// too short: a single pause of 15 ms is 1 % of 1.5 s.
func (e *env) steady(p load.Plan) load.Plan {
	p = e.plan(p)
	p.Time = max(p.Time, 4*time.Second)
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
	case r.Allowed+r.Denied == 0 && p.Time >= time.Second/2: // one slow sync can fill a shorter load
		return nil, fmt.Errorf("no call at %v was answered within %v", p.Addrs, p.Time)
	case allowed && r.Denied > 0, !allowed && r.Allowed > 0:
		return nil, fmt.Errorf("%d calls at %v were allowed and %d denied", r.Allowed, p.Addrs, r.Denied)
	}
	return r, nil
}

// admissionP99Beside compares the p99 of admissions that arrive at half the highest rate of
// a Redis that syncs, has two replicas and is asked to WAIT for one. What the machine does
// to either is in both.
func admissionP99Beside(ctx context.Context, e *env) (res *result, err error) {
	all := admittedAtLeader
	if err := all.prepare(ctx, e); err != nil {
		return nil, err
	}
	t, err := startTrio(ctx, e.dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.stop()) }()
	theirs := t.admissions()
	highest, err := drive(ctx, e.plan(theirs), true)
	if err != nil {
		return nil, err
	}
	theirs.Rate = highest.Rate() / 2
	ours := load.Plan{Conns: theirs.Conns, Rate: theirs.Rate, Next: command{before: []string{"CL.THROTTLE"}, after: words(all.args), keys: all.keys}.next()}
	res = &result{name: fmt.Sprintf("admission p99 at %.0f calls/s (half of Redis's peak) / Redis with AOF always, two replicas and WAIT 1", theirs.Rate), unit: "µs", ratio: true, less: true, free: true, other: "Redis"}
	return res, e.besideEachOther(ctx, res, ours, theirs, true)
}

// besideEachOther adds the p99 of two loads at a fixed rate, in turns: ours on the leader,
// and theirs.
func (e *env) besideEachOther(ctx context.Context, res *result, ours, theirs load.Plan, allowed bool) error {
	for range e.rounds {
		leader, err := e.cluster.AwaitReady(ctx)
		if err != nil {
			return err
		}
		ours.Addrs = []string{leader.Addr}
		mine, err := drive(ctx, e.steady(ours), allowed)
		if err != nil {
			return err
		}
		base, err := drive(ctx, e.steady(theirs), allowed)
		if err != nil {
			return err
		}
		res.add(micro(mine.Quantile(0.99)), micro(base.Quantile(0.99)))
		res.note("p50: limitd %v, %s %v", mine.Quantile(0.5), res.other, base.Quantile(0.5))
	}
	return nil
}

// denialP99 compares the p99 of denials that arrive at half the script's highest rate.
func denialP99(ctx context.Context, e *env) (*result, error) {
	d := deniedAtLeader
	if err := d.prepare(ctx, e); err != nil {
		return nil, err
	}
	script := command{before: e.baseline.call(), after: words(d.args), keys: d.keys}.next()
	at := []string{e.baseline.addr}
	highest, err := drive(ctx, e.plan(load.Plan{Addrs: at, Conns: 200, Next: script}), false)
	if err != nil {
		return nil, err
	}
	rate := highest.Rate() / 2
	res := &result{name: fmt.Sprintf("denial p99 at %.0f calls/s (half of the script's peak) / the script", rate), unit: "µs", bound: 1, ratio: true, less: true, other: "the script"}
	ours := load.Plan{Conns: 200, Rate: rate, Next: command{before: []string{"CL.THROTTLE"}, after: words(d.args), keys: d.keys}.next()}
	return res, e.besideEachOther(ctx, res, ours, load.Plan{Addrs: at, Conns: 200, Rate: rate, Next: script}, false)
}

// admissionP99 compares the p99 of admissions at half the highest rate with what the
// disk makes of it: four syncs one after the other, two of the leader and two of a follower
// (one each, as the log is kept by default).
func admissionP99(ctx context.Context, e *env) (*result, error) {
	all := admittedAtLeader
	if err := all.prepare(ctx, e); err != nil {
		return nil, err
	}
	leader, err := e.cluster.Leader(ctx)
	if err != nil {
		return nil, err
	}
	next := command{before: []string{"CL.THROTTLE"}, after: words(all.args), keys: all.keys}.next()
	highest, err := drive(ctx, e.plan(load.Plan{Addrs: []string{leader.Addr}, Conns: 500, Next: next}), true)
	if err != nil {
		return nil, err
	}
	rate := highest.Rate() / 2
	res := &result{name: fmt.Sprintf("admission p99 at %.0f calls/s (half of the peak) / 4 syncs + 1 ms", rate), unit: "µs", free: true, ratio: true, less: true, other: "4 syncs + 1 ms,"}
	for range e.rounds {
		if _, err := e.cluster.AwaitReady(ctx); err != nil {
			return nil, err
		}
		alone, err := syncP99(ctx, e.dir, 500, 0)
		if err != nil {
			return nil, err
		}
		mine, err := drive(ctx, e.steady(load.Plan{Addrs: []string{leader.Addr}, Conns: 500, Rate: rate, Next: next}), true)
		if err != nil {
			return nil, err
		}
		res.add(micro(mine.Quantile(0.99)), micro(4*alone+time.Millisecond))
		res.note("p50 %v, p99.9 %v; p99 of a sync alone %v", mine.Quantile(0.5), mine.Quantile(0.999), alone)
	}
	return res, besideTheLoad(ctx, e, res, e.steady(load.Plan{Addrs: []string{leader.Addr}, Conns: 500, Rate: rate, Next: next}))
}

// besideTheLoad tells what the disk is like under a load. It is a run of its own: the
// syncs that it measures slow those of the nodes.
func besideTheLoad(ctx context.Context, e *env, res *result, p load.Plan) error {
	loaded, over := context.WithCancel(ctx)
	type outcome struct {
		p99 time.Duration
		err error
	}
	probe := make(chan outcome, 1)
	go func() {
		p99, err := syncP99(loaded, e.dir, math.MaxInt, 10*time.Millisecond)
		probe <- outcome{p99, err}
	}()
	mine, err := drive(ctx, p, true)
	over()
	beside := <-probe
	if err = errors.Join(err, beside.err); err == nil {
		res.note("in a separate run with an extra sync every 10 ms: sync p99 %v, admission p99 %v", beside.p99, mine.Quantile(0.99))
	}
	return err
}

func micro(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// syncP99 is the p99 of writing and syncing a page to the disk that the nodes use: most
// of them, one every so long, until ctx is done.
func syncP99(ctx context.Context, dir string, most int, every time.Duration) (time.Duration, error) {
	file := filepath.Join(dir, "sync")
	f, err := os.Create(file)
	if err != nil {
		return 0, err
	}
	defer os.Remove(file)
	defer f.Close()
	var times []time.Duration
	for len(times) < most {
		began := time.Now()
		if _, err := f.WriteAt(make([]byte, 4096), int64(len(times))*4096); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		times = append(times, time.Since(began))
		if every > 0 && pause(ctx, every) != nil {
			break
		}
	}
	slices.Sort(times)
	return times[len(times)*99/100], nil
}
