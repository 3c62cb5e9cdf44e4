package mirrorctl

import (
	"context"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"limitd/internal/cli/redisimport"
)

const maxCopy = time.Second

// copyGCPercent trades memory for a shorter pause. The copy allocates for each command.
// The setting is process-wide, which is safe because only the command line runs a switch.
const copyGCPercent = 400

// exact is the copy of the keys that match --exact.
type exact struct {
	redisimport.Options
	databases []int
}

// newExact covers the databases that the clients have used, and those in which both stores have keys. A quiet
// one may not have had a call since the proxies started.
func (s *Stores) newExact(ctx context.Context, v *survey, o Options) exact {
	e := exact{redisimport.Options{Source: s.source, Target: s.limitd, Match: o.Exact, Cell: o.Cell, Replace: true}, nil}
	if len(o.Exact) == 0 {
		return e
	}
	inLimitd, _ := s.call(ctx, "INFO", "keyspace")
	inRedis := s.board.Redis.Info(ctx, "keyspace").Val()
	for db := range 16 {
		line := fmt.Sprintf("\ndb%d:", db)
		inBoth := strings.Contains(inRedis, line) && strings.Contains(fmt.Sprint(inLimitd), line)
		if inBoth || slices.Contains(v.databases(), db) {
			e.databases = append(e.databases, db)
		}
	}
	return e
}

// run imports each database, and sums the reports. Copied includes the replaced keys.
func (e exact) run(ctx context.Context) (redisimport.Report, error) {
	defer debug.SetGCPercent(debug.SetGCPercent(copyGCPercent))
	sum := redisimport.Report{Unmatched: slices.Clone(e.Match), Missed: map[string]int{}}
	for _, db := range e.databases {
		e.Source.DB, e.DB = db, db
		r, err := redisimport.Run(ctx, e.Options)
		if err != nil {
			return sum, err
		}
		if r.Skipped > 0 {
			return sum, fmt.Errorf("--exact cannot copy the key %.200q: %s", r.Reasons[0].Keys[0], r.Reasons[0].Reason)
		}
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
	for _, pattern := range r.Unmatched {
		report.object(NeedsForce, "no key in Redis matches --exact %q", pattern)
	}
	for pattern := range r.Missed {
		report.object(NeedsForce, "Redisson keeps its counts in keys with the name in braces; add --exact '%s'", pattern)
	}
	return err
}

// rehearse copies the keys without deleting any, and then times how long it takes to compare them again.
func (e exact) rehearse(ctx context.Context, fence []any) error {
	e.KeysOnly, e.Fence = true, fence
	if _, err := e.run(ctx); err != nil {
		return err
	}
	e.DryRun, e.Prune = true, true
	e.ReadAhead = true // as in the copy that this times
	began := time.Now()
	r, err := e.run(ctx)
	if took := time.Since(began); err == nil && took > maxCopy {
		return fmt.Errorf("scanning both stores and comparing the keys of --exact (%d) takes %v, and the pause allows %v. "+
			"Choose fewer keys, or run this nearer to the stores. If Redis has many other keys, repeat the import and leave --exact out",
			r.Matched, took.Round(time.Millisecond), maxCopy)
	}
	return err
}

// copy makes the keys what they are in Redis.
func (e exact) copy(ctx context.Context, fence []any) (redisimport.Report, error) {
	e.KeysOnly, e.Prune, e.Fence = true, true, fence
	e.ReadAhead = true
	return e.run(ctx)
}
