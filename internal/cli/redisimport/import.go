// Package redisimport copies keys from a running Redis into limitd. For the mirror, a [Pair] compares the two.
//
// In an import, a key counts as unchanged if limitd has the same value, and a TTL within 2 s. A collection above
// about 2 MiB always counts as different.
package redisimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/client"
)

const (
	scanCount = 1000

	// batchKeys is how many matching keys are collected before they are copied.
	batchKeys = 1000

	// MaxListed is how many skipped keys a report names for each reason.
	MaxListed = 1000
)

// ErrFenced means that limitd rejected a write because of Options.Fence.
var ErrFenced = errors.New("limitd has rejected the copy because of a switch of the mirror; see limitd mirror status")

// Options say what to import and how.
type Options struct {
	Source Source
	Target client.Client
	DB     int // of the target

	Match    []string // glob patterns, of which a key must match one
	Cell     bool     // convert redis-cell's keys
	Replace  bool     // overwrite keys that differ at the target, or are absent there after an earlier import
	Prune    bool     // delete the matching keys that the source lacks
	KeysOnly bool     // leave out functions, the history and the search for missed and stale keys
	DryRun   bool
	Mirrored bool          // proxies mirror the source
	Progress func(*Report) // called after each batch, unless it is nil

	// Protect is for a limitd that has answered in place of the source, which may have lost counts. Prune then deletes
	// nothing unless all such keys expire soon. Unless KeysOnly is set, a key is skipped if limitd may have its better count.
	Protect bool
	// Incomplete says that the proxies have seen the source miss calls or lose keys. It changes only the advice.
	Incomplete bool

	// Known, if set, replaces the scan of the source. These keys are copied, and the matching ones that limitd has.
	Known map[string]bool

	// ReadAhead reads the next batch while limitd takes the previous one. That is faster, but the values
	// are older when they arrive, so it suits a source whose writers are paused.
	ReadAhead bool

	// Fence, if set, is the first command of each transaction that changes a key. It can abort the transaction.
	Fence []any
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

	Deleted   int      `json:"deleted"`             // by Prune; not part of Matched
	Unmatched []string `json:"unmatched,omitempty"` // patterns that no key of the source matches
	Stale     int      `json:"stale"`               // without Prune, the keys that it would delete
	Kept      int      `json:"kept,omitempty"`      // the keys that Protect has kept it from deleting

	// Missed counts the keys that seem to belong to matching ones, by the pattern that would copy them.
	Missed map[string]int `json:"missed,omitempty"`

	Functions      int      `json:"functions"` // libraries that were copied
	FunctionErrors []string `json:"function_errors,omitempty"`

	Converted int `json:"converted"` // of those copied or replaced, as redis-cell's keys
	LikeCell  int `json:"-"`         // strings that look like redis-cell's and were not converted

	Permanent  int   `json:"-"` // of those copied or replaced, the keys without a TTL
	Unrecorded error `json:"-"` // why a later import will not know of this one

	Found    map[string]bool `json:"-"` // the matching keys, for Options.Known
	Scanning time.Duration   `json:"-"` // the time spent in the source's SCAN
}

// Skipped lists the keys that were not imported for one reason.
type Skipped struct {
	Reason string   `json:"reason"`
	Count  int      `json:"count"`
	Keys   []string `json:"keys"`
}

// run is one import in progress.
type run struct {
	Options
	to      *target
	earlier *history
	report  *Report
	unused  []string        // the patterns that have not matched yet
	found   map[string]bool // the matching keys so far, because SCAN can repeat one; false if it has expired

	written []string   // from the present node, for recopy; it shares its strings with found
	storing []*entry   // the batch that limitd is taking, if any
	stored  chan error // its result
}

// Run imports the matching keys. After an error, the report covers the batches before it.
func Run(ctx context.Context, o Options) (*Report, error) {
	r := &run{
		Options: o,
		to:      &target{client: o.Target, db: o.DB, fence: o.Fence},
		earlier: &history{},
		report:  &Report{Reasons: []*Skipped{}, Missed: map[string]int{}},
		unused:  slices.Clone(o.Match),
		found:   map[string]bool{},
		stored:  make(chan error, 1),
	}
	r.report.Found = r.found
	return r.report, r.importAll(ctx)
}

func (r *run) importAll(ctx context.Context) error {
	if err := r.to.check(ctx); err != nil {
		return err
	}
	masters, err := r.Source.masters(ctx)
	if err != nil {
		return err
	}
	if err := r.loadHistory(ctx); err != nil {
		return err
	}
	var readers []*reader
	for _, m := range masters {
		from := &reader{addr: m.addr, redis: r.Source.connect(m.addr), cell: r.Cell}
		defer from.redis.Close()
		readers = append(readers, from)
		err := r.importNode(ctx, from)
		if err := cmp.Or(r.finishStore(), err); err != nil {
			return err
		}
		if err := r.recopy(ctx, from); err != nil {
			return err
		}
	}
	// A key that moves to a node that was scanned already is never seen.
	after, err := r.Source.masters(ctx)
	if err != nil {
		return err
	}
	if !slices.Equal(masters, after) {
		return errors.New("the source cluster moved slots during the import, so keys may be missing; run it again")
	}
	r.report.Unmatched = r.unused
	if r.report.Matched == 0 && !r.KeysOnly && !r.DryRun {
		r.Prune = false // the source may be the wrong one, or have lost its keys
	}
	if r.Prune {
		if err := r.prune(ctx, readers); err != nil {
			return err
		}
	}
	if r.KeysOnly {
		return nil
	}
	if err := r.copyFunctions(ctx); err != nil {
		return err
	}
	if !r.Prune {
		// The count is advice, and the user may lack the permissions for it.
		if err := r.prune(ctx, readers); err != nil && !errors.As(err, new(redis.Error)) {
			return err
		}
	}
	if !r.DryRun && r.report.Matched > 0 && r.report.Unrecorded == nil {
		// The mirror must compare a pattern for lockouts even if nobody is locked out now.
		used := slices.DeleteFunc(slices.Clone(r.Match), func(p string) bool { return !r.Mirrored && slices.Contains(r.unused, p) })
		r.report.Unrecorded = r.earlier.record(ctx, used)
	}
	return nil
}

func (r *run) loadHistory(ctx context.Context) (err error) {
	if r.KeysOnly {
		return nil
	}
	r.earlier, err = readHistory(ctx, r.to, r.Source)
	if hasPrefix(err, "NOPERM", "key is too long", "this feature is not available") {
		r.report.Unrecorded = fmt.Errorf("the key %s: %w", r.earlier.key, err)
	} else if err != nil {
		return fmt.Errorf("limitd, at the key %s: %w", r.earlier.key, err)
	}
	return nil
}

func (r *run) importNode(ctx context.Context, from *reader) error {
	if r.Known != nil {
		return r.importKnown(ctx, from)
	}
	filter := patterns(r.Match).filter()
	if !r.KeysOnly {
		filter = "*" + patterns(r.Match).prefix() + "*" // also finds companions
	}
	var selected []string
	for cursor, more := uint64(0), true; more; more = cursor != 0 {
		began := time.Now()
		keys, next, err := from.redis.Scan(ctx, cursor, filter, scanCount)
		r.report.Scanning += time.Since(began)
		if err != nil {
			return sourceError(from.addr, err)
		}
		cursor = next
		selected = append(selected, r.selectKeys(keys)...)
		if len(selected) >= batchKeys || cursor == 0 {
			if err := r.importKeys(ctx, from, selected); err != nil {
				return err
			}
			selected = nil
		}
		if r.Progress != nil {
			r.Progress(r.report)
		}
	}
	return nil
}

func (r *run) importKnown(ctx context.Context, from *reader) error {
	importNew := func(keys []string) error { return r.importKeys(ctx, from, r.selectKeys(keys)) }
	for keys := range slices.Chunk(slices.Collect(maps.Keys(r.Known)), batchKeys) {
		if err := importNew(keys); err != nil {
			return err
		}
	}
	return r.to.eachBatch(ctx, patterns(r.Match).filter(), importNew)
}

// selectKeys returns the keys that match and are new, and remembers them.
func (r *run) selectKeys(keys []string) (selected []string) {
	for _, key := range keys {
		_, repeated := r.found[key]
		if repeated || strings.HasPrefix(key, mirrorPrefix) {
			continue
		}
		if !patterns(r.Match).match(key) {
			if pattern := patterns(r.Match).companion(key); pattern != "" && !r.KeysOnly {
				r.report.Missed[pattern]++
			}
			continue
		}
		r.found[key] = true
		r.unused = slices.DeleteFunc(r.unused, func(p string) bool { return patterns{p}.match(key) })
		selected = append(selected, key)
	}
	return selected
}

func (r *run) importKeys(ctx context.Context, from *reader, keys []string) error {
	slices.Sort(keys)
	entries, err := from.measure(ctx, keys)
	if err != nil {
		return sourceError(from.addr, err)
	}
	if r.Protect && !r.KeysOnly {
		if err := (Pair{from: from, to: r.to}).skipBetter(ctx, entries, r.Incomplete); err != nil {
			return err
		}
	}
	for _, batch := range batches(entries, maxBatchLength, func(e *entry) int { return e.length }) {
		if err := from.read(ctx, batch); err != nil {
			return sourceError(from.addr, err)
		}
		for _, part := range batches(batch, maxBatchBytes, (*entry).bytes) {
			if err := r.beginStore(ctx, from, part); err != nil {
				return err
			}
		}
	}
	return nil
}

// beginStore stores a batch after the previous one. With ReadAhead, it does not wait for the result.
func (r *run) beginStore(ctx context.Context, from *reader, entries []*entry) error {
	if err := r.finishStore(); err != nil {
		return err
	}
	r.storing = entries
	go func() { r.stored <- r.store(ctx, from, entries) }()
	if r.ReadAhead {
		return nil
	}
	return r.finishStore()
}

// finishStore waits for the batch that is being stored, if any, and adds it to the report.
func (r *run) finishStore() error {
	entries := r.storing
	if entries == nil {
		return nil
	}
	r.storing = nil
	if err := <-r.stored; err != nil {
		return err
	}
	r.report.add(entries)
	if r.recopies() {
		r.written = append(r.written, pendingKeys(entries)...)
	}
	for _, e := range entries {
		r.found[e.key] = e.outcome != expired
	}
	return nil
}

func (r *run) store(ctx context.Context, from *reader, entries []*entry) error {
	if err := r.to.compare(ctx, pending(entries), r.Replace); err != nil {
		return err
	}
	if !r.Replace {
		r.earlier.skipAbsent(entries)
	}
	if r.DryRun {
		return nil
	}
	if err := r.to.write(ctx, pending(entries), r.Replace); err != nil || !r.Mirrored {
		return err
	}
	// The write may have brought back a key that the application has just deleted from both stores.
	_, err := r.remove(ctx, []*reader{from}, pendingKeys(entries))
	return err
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
