// Package redisimport copies keys from a running Redis into limitd.
package redisimport

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"

	"limitd/internal/client"
)

const (
	scanCount = 500

	// MaxListed is how many skipped keys a report names for each reason.
	MaxListed = 1000
)

// Options say what to import and how.
type Options struct {
	Source Source
	Target client.Client
	DB     int // of the target

	Match    string
	Cell     bool // convert redis-cell's keys
	Replace  bool // overwrite keys that differ at the target, or are absent there after an earlier import
	DryRun   bool
	Progress func(*Report) // called after each batch
}

// Report counts what happened to the matching keys, or in a dry run what would.
type Report struct {
	Matched   int        `json:"matched"`
	Copied    int        `json:"copied"`
	Replaced  int        `json:"replaced"`
	Unchanged int        `json:"unchanged"`
	Expired   int        `json:"expired"`
	Skipped   int        `json:"skipped"`
	Reasons   []*Skipped `json:"reasons"`

	Converted int `json:"converted"` // of those copied or replaced, as redis-cell's keys
	LikeCell  int `json:"-"`         // strings that look like redis-cell's and were not converted

	Permanent  int   `json:"-"` // of those copied or replaced, the keys without a TTL
	Unrecorded error `json:"-"` // why a later import will not know of this one
}

// Skipped lists the keys that were not imported for one reason.
type Skipped struct {
	Reason string   `json:"reason"`
	Count  int      `json:"count"`
	Keys   []string `json:"keys"`
}

// Run imports the matching keys. After an error, the report covers the batches before it.
func Run(ctx context.Context, o Options) (*Report, error) {
	report := &Report{Reasons: []*Skipped{}}
	to := &target{client: o.Target, db: o.DB}
	if err := to.check(ctx); err != nil {
		return report, err
	}
	masters, err := o.Source.masters(ctx)
	if err != nil {
		return report, err
	}
	earlier, err := readHistory(ctx, to, o.Source)
	if hasPrefix(err, "NOPERM", "key is too long", "this feature is not available") {
		report.Unrecorded = fmt.Errorf("the key %s: %w", earlier.key, err)
	} else if err != nil {
		return report, fmt.Errorf("limitd, at the key %s: %w", earlier.key, err)
	}
	for _, m := range masters {
		if err := o.importNode(ctx, m.addr, to, earlier, report); err != nil {
			return report, err
		}
	}
	// A key that moves to a node that was scanned already is never seen.
	after, err := o.Source.masters(ctx)
	if err == nil && !slices.Equal(masters, after) {
		err = errors.New("the source cluster moved slots during the import, so keys may be missing; run it again")
	}
	if err == nil && !o.DryRun && report.Matched > 0 && report.Unrecorded == nil {
		report.Unrecorded = earlier.record(ctx, o.Match)
	}
	return report, err
}

func (o *Options) importNode(ctx context.Context, addr string, to *target, earlier *history, report *Report) error {
	from := &reader{redis: o.Source.connect(addr), cell: o.Cell}
	defer from.redis.Close()
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		var keys []string
		var err error
		if keys, cursor, err = from.redis.Scan(ctx, cursor, o.Match, scanCount).Result(); err != nil {
			return sourceError(addr, err)
		}
		slices.Sort(keys)
		entries, err := from.measure(ctx, slices.Compact(keys))
		if err != nil {
			return sourceError(addr, err)
		}
		for _, batch := range batches(entries, maxBatchLength, func(e *entry) int { return e.length }) {
			if err := from.read(ctx, batch); err != nil {
				return sourceError(addr, err)
			}
			for _, part := range batches(batch, maxBatchBytes, (*entry).bytes) {
				if err := o.store(ctx, to, earlier, part); err != nil {
					return err
				}
				report.add(part)
			}
		}
		o.Progress(report)
	}
	return nil
}

func (o *Options) store(ctx context.Context, to *target, earlier *history, entries []*entry) error {
	if err := to.compare(ctx, pending(entries), o.Replace); err != nil {
		return err
	}
	if !o.Replace {
		earlier.skipAbsent(entries)
	}
	if o.DryRun {
		return nil
	}
	return to.write(ctx, pending(entries))
}

// batches splits a list so that each part weighs at most limit, or is one item.
func batches[T any](list []T, limit int, weight func(T) int) (parts [][]T) {
	sum := 0
	for _, item := range list {
		w := weight(item)
		if parts == nil || sum+w > limit {
			parts, sum = append(parts, nil), 0
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], item)
		sum += w
	}
	return parts
}

func (r *Report) add(entries []*entry) {
	for _, e := range entries {
		r.Matched++
		if e.likeCell {
			r.LikeCell++
		}
		switch e.outcome {
		case expired:
			r.Expired++
		case unchanged:
			r.Unchanged++
		case skipped:
			r.skip(e)
		case toCopy:
			r.Copied++
		case toReplace:
			r.Replaced++
		}
		if e.isPending() && e.kind == cellKind {
			r.Converted++
		}
		if e.isPending() && e.expires.IsZero() {
			r.Permanent++
		}
	}
}

func (r *Report) skip(e *entry) {
	i := slices.IndexFunc(r.Reasons, func(s *Skipped) bool { return s.Reason == e.reason })
	if i < 0 {
		i, r.Reasons = len(r.Reasons), append(r.Reasons, &Skipped{Reason: e.reason})
	}
	s := r.Reasons[i]
	r.Skipped++
	s.Count++
	if len(s.Keys) < MaxListed {
		s.Keys = append(s.Keys, e.key)
	}
}

func sourceError(addr string, err error) error {
	hint := ""
	switch {
	case redis.HasErrorPrefix(err, "NOAUTH"), redis.HasErrorPrefix(err, "WRONGPASS"):
		hint = fmt.Sprintf(" (set %s, and %s for a named user)", EnvPassword, EnvUser)
	case redis.HasErrorPrefix(err, "NOPERM"):
		hint = " (the user needs +@read +@connection +@transaction +time +cluster|slots)"
	}
	return fmt.Errorf("source %s: %w%s", addr, err, hint)
}
