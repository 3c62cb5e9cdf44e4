package resp

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"limitd/internal/base/buffers"
	"limitd/internal/base/pubsub"
)

// The kinds of subscriptions.
const (
	toChannel = pubsub.Channel
	toPattern = pubsub.Pattern
	toShard   = pubsub.Shard
)

const (
	subscriptionOverhead = 512      // about the memory of a subscription, here and in the broker, besides its name
	ownSubscriptionBytes = 68 << 10 // what a connection may always have, however much others have taken

	// Every message is matched against every pattern, so these cost time as well.
	maxPatterns     = 128
	maxPatternBytes = 4 << 10
)

// subscriptions of a connection: to channels, patterns and shard channels.
type subscriptions struct {
	mu    sync.Mutex        // for names, which only the connection's goroutine changes
	names [3]map[string]int // by kind; the values give the order of subscribing
	most  [3]int            // names that each map has held at once
	added int
	bytes [3]int        // of the names
	mem   buffers.Share // of Server.subscribed
	only  bool          // there are any: in RESP2 little else is allowed
}

func (s *subscriptions) has(kind int, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.names[kind][name] != 0
}

func (s *subscriptions) count(kind int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.names[kind])
}

// list returns the names of a kind, oldest first.
func (s *subscriptions) list(kind int) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := s.names[kind]
	return slices.SortedFunc(maps.Keys(names), func(a, b string) int { return cmp.Compare(names[a], names[b]) })
}

// total is the number that a confirmation tells: channels and patterns together, shard channels apart.
func (s *subscriptions) total(kind int) int {
	if kind == toShard {
		return s.count(toShard)
	}
	return s.count(toChannel) + s.count(toPattern)
}

func (s *subscriptions) all() int { return s.total(toChannel) + s.total(toShard) }

// reserve makes room for the names that are new, or returns the error reply.
func (s *subscriptions) reserve(kind int, names [][]byte) string {
	fresh, size := map[string]bool{}, 0
	for _, name := range names {
		if !fresh[string(name)] && !s.has(kind, string(name)) {
			fresh[string(name)] = true
			size += len(name)
		}
	}
	if kind == toPattern && (s.count(kind)+len(fresh) > maxPatterns || s.bytes[kind]+size > maxPatternBytes) {
		return fmt.Sprintf("ERR too many patterns: a connection may subscribe to %d, with %d bytes together", maxPatterns, maxPatternBytes)
	}
	if !s.hold(size + len(fresh)*subscriptionOverhead) {
		return "ERR too many subscriptions: those of all connections may take half as much memory as resp.max_buffers"
	}
	return ""
}

// hold sets the connection's share to what its subscriptions take, and more bytes.
func (s *subscriptions) hold(more int) bool {
	size := more + s.all()*subscriptionOverhead + s.bytes[toChannel] + s.bytes[toPattern] + s.bytes[toShard]
	return s.mem.Hold(max(0, size-ownSubscriptionBytes))
}

// add adds a name for which there is room, and reports whether it is new.
func (s *subscriptions) add(kind int, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.names[kind][name] != 0 {
		return false
	}
	if s.names[kind] == nil {
		s.names[kind] = map[string]int{}
	}
	s.added++
	s.names[kind][name] = s.added
	s.most[kind] = max(s.most[kind], len(s.names[kind]))
	s.bytes[kind] += len(name)
	s.only = true
	return true
}

// remove removes a name that the connection has, and releases its memory.
func (s *subscriptions) remove(kind int, name string) {
	s.mu.Lock()
	delete(s.names[kind], name)
	if left := len(s.names[kind]); left <= s.most[kind]/4 { // a map never shrinks by itself
		s.names[kind], s.most[kind] = maps.Collect(maps.All(s.names[kind])), left
	}
	s.mu.Unlock()
	s.bytes[kind] -= len(name)
	s.only = s.all() > 0
	s.hold(0)
}
