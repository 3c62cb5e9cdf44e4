// Package metrics counts a node's requests for all its front ends. Names of commands and
// errors come from the code, never from a client, so their number is bounded.
package metrics

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Registry holds the counters since the start of a node. The zero value is ready, and it
// is safe for concurrent use.
type Registry struct {
	ReloadFailed atomic.Bool // the last SIGHUP, or a change of certificate files, was refused

	Accepted, Rejected atomic.Uint64 // connections
	Commands, Errors   atomic.Uint64 // executed, and replies that were errors
	BytesIn, BytesOut  atomic.Uint64

	mu       sync.Mutex
	commands map[string]*Command
	codes    map[string]uint64
	sampled  time.Time
	sample   [3]uint64
	rates    Rates
}

// Command returns the counters of a command, and registers them on first use.
func (r *Registry) Command(name string) *Command {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.commands == nil {
		r.commands = map[string]*Command{}
	}
	if r.commands[name] == nil {
		r.commands[name] = &Command{}
	}
	return r.commands[name]
}

// AllCommands returns the counters of every registered command.
func (r *Registry) AllCommands() map[string]*Command {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.commands)
}

// maxCodes bounds the prefixes that scripts can add.
const maxCodes = 128

var ownCodes = strings.Fields("BUSY CLUSTERDOWN INDOUBT LOADING NOAUTH NOPERM OOM TRYAGAIN WRONGPASS")

// CountError counts an error reply by its prefix. A script can reply with any text, so an
// unusual prefix counts as ERR.
func (r *Registry) CountError(code []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.codes == nil {
		r.codes = map[string]uint64{}
	}
	if r.codes[string(code)] == 0 && !slices.Contains(ownCodes, string(code)) {
		if len(code) == 0 || len(code) > 32 || len(r.codes) >= maxCodes || bytes.ContainsFunc(code, func(c rune) bool { return c < 'A' || c > 'Z' }) {
			code = []byte("ERR")
		}
	}
	r.codes[string(code)]++
}

// ErrorCodes returns the number of error replies for each prefix.
func (r *Registry) ErrorCodes() map[string]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.codes)
}

// Rates are commands and bytes per second.
type Rates struct{ Commands, In, Out float64 }

// Rates returns the rates since the previous sample that is at least a second old. Callers
// take the samples, so no timer is needed.
func (r *Registry) Rates(now time.Time) Rates {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := now.Sub(r.sampled).Seconds(); d >= 1 {
		s := [3]uint64{r.Commands.Load(), r.BytesIn.Load(), r.BytesOut.Load()}
		r.rates = Rates{float64(s[0]-r.sample[0]) / d, float64(s[1]-r.sample[1]) / d, float64(s[2]-r.sample[2]) / d}
		r.sampled, r.sample = now, s
	}
	return r.rates
}
