package mirror

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"limitd/internal/base/switches"
	"limitd/internal/proxy/mirror/board"
)

const (
	maxRows     = 64  // further commands share the row "others"
	maxPrefixes = 32  // further ones share the empty prefix
	maxExample  = 512 // bytes of a key
	// The recent counts are those of the present period and the one before.
	period = 30 * time.Second
)

type stats struct {
	mu        sync.Mutex
	rows      map[string]*row
	databases map[int]bool
	refused   map[string]bool // names of unsupported commands
	prefixes  []board.Usage
	lost      atomic.Int64 // see board.Proxy
	total     board.Counts
	began     time.Time // of the present period
}

type row struct {
	board.Row
	present board.Counts
}

func newStats() stats {
	return stats{rows: map[string]*row{}, databases: map[int]bool{}, refused: map[string]bool{}, began: time.Now()}
}

// add counts a call with the second store's reply, which is nil for a drop.
func (s *stats) add(to route, c *call, second *summary) {
	name := c.row()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.databases[to.db] = true
	r := s.row(name)
	counts := r.compare(to.store, &c.first, second)
	r.add(counts)
	s.total.Add(counts)
	if key := c.key(); key != nil {
		s.addKey(to.db, key, counts.Compared > 0 && c.first.found != second.found)
	}
}

// row returns the row for a name. The caller holds the lock.
func (s *stats) row(name string) *row {
	if s.rows[name] == nil && len(s.rows) >= maxRows {
		name = "others"
	}
	if s.rows[name] == nil {
		s.rows[name] = &row{}
	}
	return s.rows[name]
}

func (r *row) add(counts board.Counts) {
	for _, sum := range []*board.Counts{&r.Total, &r.Recent, &r.present} {
		sum.Add(counts)
	}
}

func (s *stats) addKey(db int, key []byte, missed bool) {
	key = key[:min(len(key), maxExample)]
	prefix := board.Prefix(string(key))
	find := func() int {
		return slices.IndexFunc(s.prefixes, func(u board.Usage) bool { return u.DB == db && u.Prefix == prefix })
	}
	if find() < 0 && len(s.prefixes) >= maxPrefixes {
		prefix = ""
	}
	if find() < 0 {
		s.prefixes = append(s.prefixes, board.Usage{DB: db, Prefix: prefix, Lowest: bytes.Clone(key)})
	}
	u := &s.prefixes[find()]
	if bytes.Compare(key, u.Lowest) < 0 {
		u.Lowest = bytes.Clone(key)
	}
	if bytes.Compare(key, u.Highest) > 0 {
		u.Highest = bytes.Clone(key)
	}
	if missed {
		u.Misses++
		u.Missed = bytes.Clone(key)
	}
}

func (s *stats) usage() []board.Usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.prefixes)
}

// addFirst counts a command if the first store has refused it. It leaves out the errors that libraries expect
// while they connect and load their code.
func (s *stats) addFirst(store switches.Store, c *command, r *reply) {
	switch {
	case r.ran(c), c.instead != nil:
		return
	case r.hasError("NOSCRIPT", "ERR Function not found", "ERR Library", "EXECABORT", "NOAUTH"):
		return
	case !c.isMirrored() && c.name != "WATCH" && !slices.Contains(tried, c.name):
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	row := s.row(c.row())
	row.Refusal = string(store) + ": " + r.err
	row.add(board.Counts{Refusals: 1})
}

// addTrial notes limitd's error in a trial, or its success if that is empty.
func (s *stats) addTrial(name, err string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != "" {
		r := s.row(name)
		r.add(r.compare(switches.Limitd, &summary{}, &summary{err: err}))
	} else if r := s.rows[name]; r != nil {
		r.Lasting = false
	}
}

// refuse notes an unsupported command, and reports whether it is the first of its name.
func (s *stats) refuse(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	first := !s.refused[name]
	s.refused[name] = true
	return first
}

func (s *stats) refusedNames() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.refused))
}

// compare returns the counts of one call, and keeps its error. to is the second store.
func (r *row) compare(to switches.Store, first, second *summary) board.Counts {
	switch {
	case second == nil:
		return board.Counts{Calls: 1, Drops: 1}
	case first.err == "" && second.err != "":
		r.Error = string(to) + ": " + second.err
		r.Lasting = to == switches.Limitd && second.hasError("ERR", "NOPERM", "NOAUTH", "WRONGPASS")
		return board.Counts{Calls: 1, Errors: 1}
	case first.err != "" && second.err == "":
		r.Error = string(to.Other()) + ": " + first.err
		return board.Counts{Calls: 1, Errors: 1}
	}
	r.Lasting = false
	if to == switches.Redis {
		return board.Counts{Calls: 1, Compared: 1, Redis: second.Sums, Limitd: first.Sums}
	}
	return board.Counts{Calls: 1, Compared: 1, Redis: first.Sums, Limitd: second.Sums}
}

// report returns the rows and the databases in use. It also begins the next period when that is due.
func (s *stats) report(now time.Time) (map[string]board.Row, []int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	over := now.Sub(s.began) >= period
	if over {
		s.began = now
	}
	rows := map[string]board.Row{}
	for name, r := range s.rows {
		if over {
			r.Recent = r.present
			r.present = board.Counts{}
		}
		rows[name] = r.Row
	}
	return rows, slices.Sorted(maps.Keys(s.databases))
}

// Metrics returns what the mirror adds to the proxy's metrics.
func (m *Mirror) Metrics() []prometheus.Collector {
	calls := func(result string, count *int64) prometheus.Collector {
		opts := prometheus.CounterOpts{
			Name: "limitd_proxy_mirror_calls_total", Help: "With --mirror: calls for the second store. The result is mirrored, dropped or error.",
			ConstLabels: prometheus.Labels{"result": result},
		}
		return prometheus.NewCounterFunc(opts, func() float64 {
			m.stats.mu.Lock()
			defer m.stats.mu.Unlock()
			return float64(*count)
		})
	}
	opts := prometheus.GaugeOpts{Name: "limitd_proxy_mirror_switched", Help: "With --mirror: 1 while limitd answers, and 0 while Redis does."}
	switched := prometheus.NewGaugeFunc(opts, func() float64 {
		if m.Answering() == switches.Limitd {
			return 1
		}
		return 0
	})
	total := &m.stats.total
	return []prometheus.Collector{switched, calls("mirrored", &total.Compared), calls("dropped", &total.Drops), calls("error", &total.Errors)}
}
