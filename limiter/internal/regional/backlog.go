package regional

import (
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
)

const (
	maxBacklogBytes = 16 << 20
	batchReports    = 128
	batchBytes      = 64 << 10
	maxBatches      = 16 // of one request
)

// BacklogConfig describes the node that owns a [Backlog].
type BacklogConfig struct {
	Stream   string        // names this process among all that have ever reported
	MaxAge   time.Duration // of the oldest unconfirmed report, for the node to admit
	NonVoter func() bool
	Paused   func() bool  // the quorum is about to stop, so a new report might not reach it
	Now      func() int64 // the node's own clock
	Added    func()       // must not block
}

// Backlog holds the reports of the checks that this node has admitted and its replica does not
// show yet. It is safe for concurrent use.
type Backlog struct {
	cfg  BacklogConfig
	used atomic.Bool // it has had a report

	mu               sync.Mutex
	reports          []unconfirmed // the first has the number confirmed + 1
	confirmed, acked uint64
	bytes            int
	cost             int64             // the sum of the reports' units
	units            map[string]int64  // by counter
	latest           map[string]uint64 // the last report that names a key or an ID
	closed           bool
	admissions       uint64

	forwarded [answered]atomic.Uint64
}

type unconfirmed struct {
	encoded []byte
	charges []counted
	names   []string // its keys and its ID
	units   int64    // its largest enforced cost
	at      int64    // by BacklogConfig.Now
	index   uint64   // of an entry that is not before the one that recorded it; 0 until it is acknowledged
}

type counted struct {
	counter string
	units   int64
}

func (u *unconfirmed) unitsOf(counter string) (units int64) {
	for _, x := range u.charges {
		if x.counter == counter {
			units += x.units
		}
	}
	return units
}

// NewBacklog returns an empty backlog.
func NewBacklog(cfg BacklogConfig) *Backlog {
	return &Backlog{cfg: cfg, units: map[string]int64{}, latest: map[string]uint64{}}
}

// Stream returns the name under which the reports are sent.
func (b *Backlog) Stream() string { return b.cfg.Stream }

func (b *Backlog) last() uint64 { return b.confirmed + uint64(len(b.reports)) }
func (b *Backlog) full() bool   { return b.closed || b.bytes >= maxBacklogBytes }
func (b *Backlog) stale() bool  { return b.age() >= b.cfg.MaxAge || b.cfg.Paused() }

func (b *Backlog) age() time.Duration {
	if len(b.reports) == 0 {
		return 0
	}
	return time.Duration(b.cfg.Now() - b.reports[0].at)
}

func (b *Backlog) add(u unconfirmed) uint64 {
	u.at = b.cfg.Now()
	b.reports = append(b.reports, u)
	b.bytes += len(u.encoded)
	b.cost += u.units
	for _, x := range u.charges {
		b.units[x.counter] += x.units
	}
	for _, name := range u.names {
		b.latest[name] = b.last()
	}
	b.used.Store(true)
	b.cfg.Added()
	return b.last()
}

// confirm forgets the reports that the replica has applied.
func (b *Backlog) confirm(applied uint64) {
	for b.confirmed < b.acked && b.reports[0].index <= applied {
		u := b.reports[0]
		b.reports[0] = unconfirmed{}
		b.reports = b.reports[1:]
		b.confirmed++
		b.bytes -= len(u.encoded)
		b.cost -= u.units
		for _, x := range u.charges {
			b.units[x.counter] -= x.units
			if b.units[x.counter] == 0 {
				delete(b.units, x.counter)
			}
		}
		for _, name := range u.names {
			if b.latest[name] == b.confirmed {
				delete(b.latest, name)
			}
		}
	}
}

// Batches returns the calls that send the next unacknowledged reports after a number, and the number of
// their last report.
func (b *Backlog) Batches(after uint64) (calls []call.Call, last uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	last = max(after, b.acked)
	for last < b.last() && len(calls) < maxBatches {
		q := request.Report{Stream: b.cfg.Stream, Acknowledged: request.ReportNumber(b.acked), Before: request.ReportNumber(last)}
		for size := 0; last < b.last() && len(q.Reports) < batchReports && size < batchBytes; last++ {
			report := b.reports[last-b.confirmed].encoded
			q.Reports = append(q.Reports, report)
			size += len(report)
		}
		calls = append(calls, call.ForRequest(&q))
	}
	return calls, last
}

// IsReport reports whether a call is a batch of reports.
func IsReport(c *call.Call) bool { return call.IsCommand(c, request.NameReport) }

// Acknowledge notes that the entry with an index, or an earlier one, has recorded the reports up to a number.
func (b *Backlog) Acknowledge(number, index uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for ; b.acked < min(number, b.last()); b.acked++ {
		b.reports[b.acked-b.confirmed].index = index
	}
}

// Acknowledged reports whether the leader has committed the reports up to a number.
func (b *Backlog) Acknowledged(number uint64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.acked >= number
}

// Unacknowledged returns the number and the units of the reports that the leader may not have.
func (b *Backlog) Unacknowledged() (reports int, units int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	rest := b.reports[b.acked-b.confirmed:]
	for i := range rest {
		units += rest[i].units
	}
	return len(rest), units
}

// Last returns the number of the last report.
func (b *Backlog) Last() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last()
}

// Close ends local admissions, and returns the number of the last report.
func (b *Backlog) Close() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	return b.last()
}

// RegionalStats describe the checks of regional policies at a non-voter.
type RegionalStats struct {
	Admitted         uint64
	Forwarded        [len(CauseNames)]uint64 // by cause
	UnconfirmedUnits int64
	UnconfirmedAge   time.Duration // of the oldest report
}

// Stats confirms what the replica has applied, and returns the counters.
func (b *Backlog) Stats(applied uint64) RegionalStats {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.confirm(applied)
	s := RegionalStats{Admitted: b.admissions, UnconfirmedUnits: b.cost, UnconfirmedAge: b.age()}
	for cause := range s.Forwarded {
		s.Forwarded[cause] = b.forwarded[cause].Load()
	}
	return s
}
