package traffic

import (
	"sync"
	"time"
)

const (
	// MaxScripts is how many scripts are counted one by one. A script is forgotten once it has no recent runs.
	MaxScripts = 100
	// OtherScripts stands in for the hash of the rest.
	OtherScripts = "other"
)

// Runs counts those of a script.
type Runs struct {
	Calls  uint64 `json:"calls"`
	Errors uint64 `json:"errors"`
	Nanos  int64  `json:"time_ns"`
}

// Add adds other runs.
func (r *Runs) Add(other Runs) {
	r.Calls += other.Calls
	r.Errors += other.Errors
	r.Nanos += other.Nanos
}

// Script is what the runs of one script have cost.
type Script struct {
	SHA     string `json:"sha"`
	Excerpt string `json:"excerpt"` // of its source, as one printable line
	Runs           // the recent ones
	Total   Runs   `json:"-"` // since this node has known the script
}

// Scripts counts the scripts that a node runs as the leader. The zero value is ready.
type Scripts struct {
	mu     sync.Mutex
	window int64
	bySHA  map[string]*scriptRuns
}

type scriptRuns struct {
	excerpt string
	total   Runs
	windows [2]Runs
}

// Record notes one run.
func (s *Scripts) Record(sha []byte, excerpt string, took time.Duration, failed bool, now int64) {
	run := Runs{Calls: 1, Nanos: int64(took)}
	if failed {
		run.Errors = 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turnOver(now)
	counts := s.bySHA[string(sha)]
	if counts == nil {
		counts = s.admit(string(sha), excerpt)
	}
	counts.total.Add(run)
	counts.windows[0].Add(run)
}

// admit returns the counts for a script that has none of its own yet.
func (s *Scripts) admit(sha, excerpt string) *scriptRuns {
	if s.bySHA == nil {
		s.bySHA = map[string]*scriptRuns{}
	}
	if len(s.bySHA) >= MaxScripts {
		sha = OtherScripts
		excerpt = ""
	}
	if s.bySHA[sha] == nil {
		s.bySHA[sha] = &scriptRuns{excerpt: excerpt}
	}
	return s.bySHA[sha]
}

func (s *Scripts) turnOver(now int64) {
	begun := advance(&s.window, now)
	if begun == 0 {
		return
	}
	for sha, counts := range s.bySHA {
		shift(&counts.windows, begun)
		if counts.windows[1].Calls == 0 {
			delete(s.bySHA, sha)
		}
	}
}

// Recent returns the scripts that have run recently, in no order.
func (s *Scripts) Recent(now int64) (all []Script) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turnOver(now)
	for sha, counts := range s.bySHA {
		recent := counts.windows[0]
		recent.Add(counts.windows[1])
		all = append(all, Script{SHA: sha, Excerpt: counts.excerpt, Runs: recent, Total: counts.total})
	}
	return all
}
