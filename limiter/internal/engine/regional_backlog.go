package engine

import (
	"strconv"
	"sync"
	"sync/atomic"
	"time"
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

// Backlog holds the checks that this node has admitted and its replica does not show yet. They are
// numbered from 1. A report is acknowledged when the leader has committed it, and confirmed when
// the replica has applied that entry.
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

	forwarded [admitted]atomic.Uint64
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
	b.reports, b.bytes, b.cost = append(b.reports, u), b.bytes+len(u.encoded), b.cost+u.units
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
		b.reports, b.confirmed, b.bytes, b.cost = b.reports[1:], b.confirmed+1, b.bytes-len(u.encoded), b.cost-u.units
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
func (b *Backlog) Batches(after uint64) (calls []Call, last uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for last = max(after, b.acked); last < b.last() && len(calls) < maxBatches; {
		args := [][]byte{[]byte(commandReport), []byte(b.cfg.Stream), strconv.AppendUint(nil, b.acked, 10), strconv.AppendUint(nil, last, 10)}
		for n, size := 0, 0; last < b.last() && n < batchReports && size < batchBytes; n, last = n+1, last+1 {
			report := b.reports[last-b.confirmed].encoded
			args, size = append(args, report), size+len(report)
		}
		calls = append(calls, Call{Op: Command, Body: &Body{Args: args}})
	}
	return calls, last
}

// IsReport reports whether a call is a batch of reports.
func IsReport(c *Call) bool { return c.Op == Command && c.command() == commands[commandReport] }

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

// ReportOf returns the number of the report of a call that this node has admitted, or 0.
func ReportOf(c *Call) uint64 { return c.report }

// Forwarding counts calls that go to the leader. It returns the number of the last report that they must
// not overtake, or 0.
func (e *Engine) Forwarding(b *Backlog, calls []Call, leased bool) (number uint64) {
	doc := e.docs.Current()
	if doc == nil || !doc.HasRegional && !b.used.Load() {
		return 0
	}
	for i := 0; i < len(calls) && doc.HasRegional; i++ {
		c := &calls[i]
		if c.Op != Check {
			continue
		}
		p := doc.Policies[string(c.Body.Check.Policy)]
		if p == nil || p.Regional == 0 || !b.cfg.NonVoter() {
			continue
		}
		if !leased {
			c.cause = causeStale
		}
		b.forwarded[c.cause].Add(1)
	}
	for i := 0; i < len(calls) && b.used.Load(); i++ {
		number = max(number, b.precedes(&calls[i], doc))
	}
	return number
}

// precedes returns the number of the last report that could change the answer or the effect of a call.
func (b *Backlog) precedes(c *Call, doc *Document) (number uint64) {
	for i := range c.sub() {
		number = max(number, b.precedes(&c.Body.Calls[i], doc))
	}
	all := c.Op == Flush || c.Op == FlushAll || c.Op == Command && c.command().needs == 0
	if c.Op == Check { // under another version of the document, its keys are unknown
		p := doc.Policies[string(c.Body.Check.Policy)]
		all = p == nil || c.plan(p) != nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if all {
		return b.last()
	}
	if len(c.ID) > 0 {
		number = max(number, b.latest[idName(c)])
	}
	for i := 0; c.Op == Check && i < len(c.Body.Check.Items); i++ {
		for _, s := range c.Body.Check.Items[i].plan.Steps {
			number = max(number, b.latest[string(s.Key)])
		}
	}
	return number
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
