package clustertime

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"limitd/cluster/internal/clock"
)

const (
	// maxStep is how far a stamp may be ahead of the applied time. The state machine rejects later ones.
	maxStep = 400 * 24 * time.Hour

	// A jump of cluster time is logged as a warning from warnJump, and as an error from errorJump.
	warnJump  = time.Hour
	errorJump = 24 * time.Hour
)

// Voters reads the clocks of the voters, including this node. Both methods fail without a quorum.
type Voters interface {
	// MedianWall returns the median of their wall clocks.
	MedianWall() (int64, error)
	// Reports returns the report of each voter that answers.
	Reports(context.Context) ([]Report, error)
}

// Keeper sets a node's clock each time that it is elected.
type Keeper struct {
	clock   clock.Clock
	log     *slog.Logger
	samples *Samples
	voters  Voters
	ignored atomic.Uint64
}

// NewKeeper returns the keeper of the node that has these samples.
func NewKeeper(c clock.Clock, log *slog.Logger, samples *Samples, voters Voters) *Keeper {
	return &Keeper{clock: c, log: log, samples: samples, voters: voters}
}

// IgnoredJumps returns how often a clock was ignored for being more than 400 days ahead.
func (k *Keeper) IgnoredJumps() uint64 { return k.ignored.Load() }

// Elect returns the clock of a new leader, which must have applied all earlier entries. offset is the
// date that calendar limits use, minus cluster time. The clock starts from the first of these that applies:
//
//  1. This node's sample.
//  2. The latest time that the voters' samples give, because each is a lower bound.
//  3. In a new cluster, the median of the voters' wall clocks.
//  4. The lowest wall clock of the voters, because that refills the least.
//
// It starts no earlier than floor, which is a time that a former leader's clock has reached.
func (k *Keeper) Elect(ctx context.Context, applied, floor, offset int64) (*Leader, error) {
	boot := k.clock.Boot()
	at, ok := k.samples.estimate(boot)
	if !ok {
		var err error
		at, err = k.askVoters(ctx, applied, offset)
		if err != nil {
			return nil, err
		}
		boot = k.clock.Boot() // after the answers, so that the wait for them is not counted twice
	}
	at, ignored := clamp(at, applied)
	if ignored {
		k.noteIgnored(applied)
	}
	floor, _ = clamp(floor, applied)
	at = max(at, floor)
	l := &Leader{keeper: k}
	l.base.Store(&sample{at: at, boot: boot})
	return l, nil
}

func (k *Keeper) askVoters(ctx context.Context, applied, offset int64) (int64, error) {
	reports, err := k.voters.Reports(ctx)
	if err != nil {
		return 0, err
	}
	sampled := slices.DeleteFunc(slices.Clone(reports), func(r Report) bool { return !r.known })
	if len(sampled) > 0 {
		return slices.MaxFunc(sampled, func(a, b Report) int { return cmp.Compare(a.at, b.at) }).at, nil
	}
	if applied == 0 {
		return k.voters.MedianWall()
	}
	at := slices.MinFunc(reports, func(a, b Report) int { return cmp.Compare(a.wall, b.wall) }).wall - offset
	k.noteJump(applied, at, offset)
	return at, nil
}

// clamp returns at, or the applied time if at is before it or more than maxStep after it. ignored
// reports the second case. A new cluster can start at any time.
func clamp(at, applied int64) (_ int64, ignored bool) {
	if applied != 0 && at > applied && at-applied > int64(maxStep) {
		return applied, true
	}
	return max(at, applied), false
}

func (k *Keeper) noteIgnored(applied int64) {
	k.log.Warn("ignoring a clock that is more than 400 days ahead of cluster time",
		"cluster_time", time.Unix(0, applied).UTC())
	k.ignored.Add(1)
}

// noteJump logs a large step that wall clocks gave cluster time. No node can tell a long outage
// from clocks that are ahead, but the operator can.
func (k *Keeper) noteJump(applied, to, offset int64) {
	to, _ = clamp(to, applied)
	jump := time.Duration(to - applied)
	if jump < warnJump {
		return
	}
	level := slog.LevelWarn
	if jump >= errorJump {
		level = slog.LevelError
	}
	date := func(at int64) time.Time { return time.Unix(0, at+offset).UTC() }
	k.log.Log(context.Background(), level,
		"cluster time jumped forward to the voters' wall clocks; unless the cluster was down that long, limits, bans and credits have expired early",
		"jump", jump.Round(time.Second), "from", date(applied), "to", date(to), "see", "docs/clocks.md")
}

// Leader is cluster time during one term in which this node leads.
type Leader struct {
	keeper *Keeper
	base   atomic.Pointer[sample]
}

// Base returns the cluster time from which the clock runs.
func (l *Leader) Base() int64 { return l.base.Load().at }

// Now returns the cluster time at a reading of the boot clock.
func (l *Leader) Now(boot, applied int64) int64 {
	now, _ := clamp(l.base.Load().estimate(boot), applied)
	return now
}

// Stamp returns the cluster time for the next entry. Calls must not overlap.
//
// If the boot clock has jumped by more than maxStep, the clock restarts from the applied time.
// Catching up in steps would refill every limit at each step.
func (l *Leader) Stamp(applied int64) int64 {
	boot := l.keeper.clock.Boot()
	now, ignored := clamp(l.base.Load().estimate(boot), applied)
	if ignored {
		l.base.Store(&sample{at: now, boot: boot})
		l.keeper.noteIgnored(applied)
	}
	return now
}
