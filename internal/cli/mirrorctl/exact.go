package mirrorctl

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"limitd/internal/cli/redisimport"
	"limitd/internal/proxy/mirror/board"
)

const (
	maxCopy = time.Second
	// maxScan is the longest scan of Redis that is repeated in the pause.
	maxScan = 200 * time.Millisecond
)

// copyGCPercent trades memory for a shorter pause. The copy allocates for each command.
// The setting is process-wide, which is safe because only the command line runs a switch.
const copyGCPercent = 400

// exact is the copy of the keys that match --exact.
type exact struct {
	redisimport.Options
	board     board.Board
	databases []int

	// The last scan of Redis. If it is too slow for the pause, the copy takes its keys and those that limitd has.
	keys       map[int]map[string]bool // by database
	scanned    time.Time               // when it began
	proxies    []board.Proxy           // their reports before it
	reusesScan bool
}

// newExact covers the databases that the clients have used, and those in which both stores have keys. A quiet
// one may not have had a call since the proxies started.
func (s *Stores) newExact(ctx context.Context, v *survey, o Options) *exact {
	e := &exact{board: s.board, keys: map[int]map[string]bool{}}
	e.Options = redisimport.Options{Source: s.source, Target: s.limitd, Match: o.Exact, Cell: o.Cell, Replace: true, Mirrored: true, Protect: !v.trustsRedis()}
	e.Incomplete = v.Incomplete
	if len(o.Exact) == 0 {
		return e
	}
	all, _ := s.databases(ctx, v) // the report has the error
	inRedis := s.board.Redis.Info(ctx, "keyspace").Val()
	e.databases = slices.DeleteFunc(all, func(db int) bool {
		return !slices.Contains(v.databases(), db) && !strings.Contains(inRedis, fmt.Sprintf("\ndb%d:", db))
	})
	if len(v.databases()) == 0 && !slices.Contains(e.databases, 0) {
		e.databases = slices.Insert(e.databases, 0, 0)
	}
	return e
}

// run imports each database, and sums the reports. Copied includes the replaced keys. It notes the keys in e.keys.
func (e exact) run(ctx context.Context) (redisimport.Report, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(copyGCPercent))
	sum := redisimport.Report{Unmatched: slices.Clone(e.Match), Missed: map[string]int{}}
	for _, db := range e.databases {
		e.Source.DB, e.DB = db, db
		if e.reusesScan {
			e.Known = e.keys[db]
		}
		r, err := redisimport.Run(ctx, e.Options)
		if err != nil {
			return sum, err
		}
		if r.Skipped > 0 {
			return sum, fmt.Errorf("--exact cannot copy the key %.200q: %s", r.Reasons[0].Keys[0], r.Reasons[0].Reason)
		}
		if r.Kept > 0 {
			return sum, fmt.Errorf("--exact would delete %d keys that only limitd has; %s; if Redis may have lost them, import with --replace and switch without --exact",
				r.Kept, redisimport.AdviseOnRedis(e.Incomplete))
		}
		e.keys[db] = r.Found
		sum.Scanning += r.Scanning
		sum.Matched += r.Matched
		sum.Copied += r.Copied + r.Replaced
		sum.Deleted += r.Deleted
		sum.Unmatched = slices.DeleteFunc(sum.Unmatched, func(pattern string) bool { return !slices.Contains(r.Unmatched, pattern) })
		maps.Copy(sum.Missed, r.Missed)
	}
	return sum, nil
}

// check looks for signs that the patterns are wrong, and writes nothing.
func (e exact) check(ctx context.Context, report *Report) error {
	e.DryRun, e.Prune = true, true
	r, err := e.run(ctx)
	// A few keys are always about to expire or to be deleted in the second store. Those are gone at a second look.
	suspicious := func() bool { return r.Deleted > r.Matched/100 }
	if err == nil && suspicious() {
		r, err = e.run(ctx)
	}
	if suspicious() {
		report.object(NeedsForce, "--exact would delete the matching keys that only limitd has (%d); narrow the patterns if they belong to another application", r.Deleted)
	}
	unmatched := NeedsForce
	if r.Matched > 0 { // so this is the right Redis, and perhaps nobody is locked out now
		unmatched = Warning
	}
	for _, pattern := range r.Unmatched {
		report.object(unmatched, "no key in Redis matches --exact %q", pattern)
	}
	for pattern := range r.Missed {
		report.object(NeedsForce, "Redisson keeps its counts in keys with the name in braces; add --exact '%s'", pattern)
	}
	return err
}

// rehearse copies the keys without deleting any, and then times how long it takes to compare them again.
func (e *exact) rehearse(ctx context.Context, fence []any) (err error) {
	e.KeysOnly, e.Fence = true, fence
	e.scanned = time.Now()
	e.proxies, err = e.board.Proxies(ctx)
	if err != nil {
		return err
	}
	r, err := e.run(ctx)
	if err != nil {
		return err
	}
	e.reusesScan = r.Scanning > maxScan
	e.Prune, e.ReadAhead = true, true
	timed := *e
	timed.DryRun = true
	began := time.Now()
	r, err = timed.run(ctx)
	if err != nil {
		return err
	}
	if took := time.Since(began); took > maxCopy {
		return fmt.Errorf("scanning limitd and comparing the keys of --exact (%d) takes %v, and the pause allows %v. "+
			"Choose fewer keys, run this nearer to the stores, or repeat the import and leave --exact out",
			r.Matched, took.Round(time.Millisecond), maxCopy)
	}
	return e.record(ctx)
}

// record notes the patterns as imported, so that later reports compare their keys.
func (e *exact) record(ctx context.Context) error {
	for db, keys := range e.keys {
		if len(keys) == 0 {
			continue
		}
		pair := redisimport.NewPair(e.Options, db)
		defer pair.Close()
		if err := pair.Record(ctx, e.Match); err != nil {
			return err
		}
	}
	return nil
}

// copy makes the keys what they are in Redis. It follows the rehearsal, and the proxies have confirmed the pause.
func (e exact) copy(ctx context.Context, pause int64, fence []any) (redisimport.Report, error) {
	if e.reusesScan {
		now, err := e.board.Reports(ctx, time.Since(e.scanned)+board.Gone)
		if err := cmp.Or(err, checkNothingLost(e.proxies, now, pause)); err != nil {
			return redisimport.Report{}, err
		}
	}
	e.Fence = fence
	return e.run(ctx)
}

// checkNothingLost returns an error unless limitd has got every call between two sets of reports. Otherwise a new
// key could be missing both there and in the scan of Redis.
func checkNothingLost(before, now []board.Proxy, pause int64) error {
	lost, paused := map[string]int64{}, map[string]bool{}
	for _, p := range now {
		lost[p.Name] = lostCalls(p)
		paused[p.Name] = p.Paused == pause
	}
	for _, p := range before {
		lost[p.Name] -= lostCalls(p)
	}
	for name, n := range lost {
		if !paused[name] {
			return fmt.Errorf("the proxy %s has gone since Redis was scanned, so --exact could miss a new key", name)
		}
		if n > 0 {
			return fmt.Errorf("%d calls of the proxy %s were dropped or have failed since Redis was scanned, so --exact could miss a new key", n, name)
		}
	}
	return nil
}

func lostCalls(p board.Proxy) int64 {
	n := p.Lost
	for _, row := range p.Rows {
		n += row.Total.Drops + row.Total.Errors
	}
	return n
}
