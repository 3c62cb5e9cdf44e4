package mirror

import (
	"maps"
	"slices"
	"sync"

	"limitd/internal/base/switches"
)

// The bounds of the remembered scripts. Beyond them, the one that has not been used for longest is forgotten.
const (
	maxScripts     = 1000
	maxScriptBytes = 16 << 20
)

// scripts remembers the clients' scripts, and which store has each.
type scripts struct {
	mu     sync.Mutex
	bySHA  map[string]*remembered
	bytes  int
	uses   uint64
	reload string // see board.Orders
}

type remembered struct {
	load *command                // SCRIPT LOAD; nil if the source has not passed through this proxy
	has  map[switches.Store]bool // by each store's last reply
	used uint64

	askedFor string // the last request to reload that has been carried out
	asked    bool   // its last call got the proxy's NOSCRIPT
}

func newScripts() scripts { return scripts{bySHA: map[string]*remembered{}} }

// unknown reports whether the first store has the script, and the proxy cannot give it to the second.
func (r *remembered) unknown(first switches.Store) bool {
	has, tried := r.has[first.Other()]
	return r.load == nil && r.has[first] && tried && !has
}

// note learns from a store's reply to a command.
func (s *scripts) note(store switches.Store, c *command, r *reply) {
	if c.sha == "" {
		return
	}
	lacks := r.hasError("NOSCRIPT")
	if !lacks && !r.ran(c) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	script := s.bySHA[c.sha]
	if script == nil {
		script = &remembered{has: map[switches.Store]bool{}}
		s.bySHA[c.sha] = script
	}
	s.uses++
	script.used = s.uses
	script.has[store] = !lacks
	if source := c.source(); source != nil && script.load == nil {
		script.load = newCommand("SCRIPT", "LOAD", string(source))
		s.bytes += len(script.load.raw)
	}
	for len(s.bySHA) > maxScripts || s.bytes > maxScriptBytes {
		s.forgetOldest()
	}
}

func (s *scripts) forgetOldest() {
	oldest := ""
	for sha, script := range s.bySHA {
		if oldest == "" || script.used < s.bySHA[oldest].used {
			oldest = sha
		}
	}
	if load := s.bySHA[oldest].load; load != nil {
		s.bytes -= len(load.raw)
	}
	delete(s.bySHA, oldest)
}

// distrust has each script loaded again before a store runs it, because the store may have restarted.
func (s *scripts) distrust(store switches.Store) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, script := range s.bySHA {
		if script.load != nil {
			delete(script.has, store)
		}
	}
}

// missing returns the commands that load what a store needs for some commands.
func (s *scripts) missing(store switches.Store, commands []*command) (loads []*command) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range commands {
		script := s.bySHA[c.sha]
		if !c.bySHA() || script == nil || script.load == nil {
			continue
		}
		if !script.has[store] && !slices.Contains(loads, script.load) {
			loads = append(loads, script.load)
		}
	}
	return loads
}

func (s *scripts) unknown(first switches.Store) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.bySHA)), func(sha string) bool { return !s.bySHA[sha].unknown(first) })
}

func (s *scripts) setReload(request string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reload = request
}

// askFor reports whether to answer an EVALSHA with NOSCRIPT. It does so once for each of the operator's requests,
// and never for two calls in a row, because a library retries only once.
func (s *scripts) askFor(first switches.Store, sha string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	script := s.bySHA[sha]
	if s.reload == "" || script == nil || !script.unknown(first) {
		return false
	}
	if script.asked || script.askedFor == s.reload {
		script.asked = false
		return false
	}
	script.asked = true
	script.askedFor = s.reload
	return true
}
