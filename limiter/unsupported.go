package limiter

import (
	"maps"
	"regexp"
	"sync"
)

// maxUnsupported bounds the names that are counted apart. Further ones count as "other".
const maxUnsupported = 32

var commandName = regexp.MustCompile(`^[a-z][a-z0-9._-]{0,31}$`)

// unsupportedCommands counts the commands that scripts have called in vain. Libraries often
// swallow the error and admit everything, so the operator has to be told.
type unsupportedCommands struct {
	mu     sync.Mutex
	counts map[string]uint64
}

func (l *Limiter) noteUnsupported(command []byte) {
	u, name := &l.unsupported, "other"
	u.mu.Lock()
	if u.counts[string(command)] > 0 || len(u.counts) <= maxUnsupported && commandName.Match(command) {
		name = string(command)
	}
	u.counts[name]++
	first := u.counts[name] == 1
	u.mu.Unlock()
	if first && l.cfg.Log != nil {
		l.cfg.Log.Warn("a script called an unsupported command; its library may not be limiting", "command", name)
	}
}

// UnsupportedCommands counts, by name, the commands that scripts have called on this node and
// that scripts cannot use. It always has the name "other".
func (l *Limiter) UnsupportedCommands() map[string]uint64 {
	l.unsupported.mu.Lock()
	defer l.unsupported.mu.Unlock()
	return maps.Clone(l.unsupported.counts)
}
