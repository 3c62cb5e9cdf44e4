// Package pubsub hands committed messages to the subscribers of one node, in order.
//
// A node also applies old log entries, after a restart or a partition. So a subscription gets
// only the messages whose cluster time is not before its own, and none until the node has
// learned the cluster time.
package pubsub

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/glob"
)

// Kind is what a subscription names.
type Kind = int

const (
	Channel Kind = iota
	Pattern
	Shard
)

// maxBacklog bounds the bytes of messages that wait to be matched. More are dropped.
const maxBacklog = 64 << 20

// Message is a published message.
type Message struct {
	Kind          Kind // Channel or Shard
	Channel, Text string
	At            int64 // cluster time of its entry
}

// Size is about the memory that the message takes in a queue.
func (m *Message) Size() int { return 128 + len(m.Channel) + len(m.Text) }

// Subscription is a channel, a pattern or a shard channel.
type Subscription struct {
	Kind Kind
	Name string
}

// Subscriber receives messages. Its methods must not block.
type Subscriber interface {
	MayRead(channel string) bool
	Receive(through Subscription, m *Message)
}

// Broker is safe for concurrent use.
type Broker struct {
	clock   func() (now int64, current bool)
	started time.Time
	dropped atomic.Uint64

	mu       sync.Mutex
	since    [3]map[string]map[Subscriber]int64 // by kind and name
	live     bool                               // since is in cluster time; before that, it counts from started
	backlog  []*Message
	bytes    int // of the backlog and the messages being matched
	matching bool
}

// New returns a broker. clock returns a lower bound of cluster time, and whether the node is
// up to date with a leader.
func New(clock func() (now int64, current bool)) *Broker {
	return &Broker{clock: clock, started: time.Now(), since: [3]map[string]map[Subscriber]int64{{}, {}, {}}}
}

// Subscribe adds a subscription that s does not have yet.
func (b *Broker) Subscribe(s Subscriber, to Subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	since := int64(time.Since(b.started))
	if b.goLive() {
		since, _ = b.clock()
	}
	names := b.since[to.Kind]
	if names[to.Name] == nil {
		names[to.Name] = map[Subscriber]int64{}
	}
	names[to.Name][s] = since
}

// goLive reports whether the node has learned the cluster time. The first time that it has, the
// subscriptions so far are dated in it.
func (b *Broker) goLive() bool {
	if b.live {
		return true
	}
	now, current := b.clock()
	if !current {
		return false
	}
	start := now - int64(time.Since(b.started))
	for _, names := range b.since {
		for _, subscribers := range names {
			for s := range subscribers {
				subscribers[s] += start
			}
		}
	}
	b.live = true
	return true
}

func (b *Broker) hasSubscribers() bool {
	return len(b.since[Channel])+len(b.since[Pattern])+len(b.since[Shard]) > 0
}

// Unsubscribe removes a subscription. A message that is being matched may still arrive.
func (b *Broker) Unsubscribe(s Subscriber, from Subscription) {
	b.mu.Lock()
	defer b.mu.Unlock()
	names := b.since[from.Kind]
	delete(names[from.Name], s)
	if len(names[from.Name]) == 0 {
		delete(names, from.Name)
	}
}

// Publish queues a copy of a message and returns at once.
func (b *Broker) Publish(kind Kind, channel, text []byte, at int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.hasSubscribers() || !b.goLive() {
		return
	}
	m := &Message{kind, string(channel), string(text), at}
	if b.bytes+m.Size() > maxBacklog {
		b.dropped.Add(1)
		return
	}
	b.backlog, b.bytes = append(b.backlog, m), b.bytes+m.Size()
	if !b.matching {
		b.matching = true
		go b.match()
	}
}

func (b *Broker) match() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.backlog) > 0 {
		m := b.backlog[0]
		b.backlog[0], b.backlog = nil, b.backlog[1:]
		b.mu.Unlock()
		b.each(m.Kind, m.Channel, func(s Subscriber, through Subscription, since int64) {
			if m.At >= since {
				s.Receive(through, m)
			}
		})
		b.mu.Lock()
		b.bytes -= m.Size()
	}
	b.backlog, b.matching = nil, false
}

// each calls fn for the subscriptions that cover a channel. Patterns are matched outside the lock.
func (b *Broker) each(kind Kind, channel string, fn func(s Subscriber, through Subscription, since int64)) {
	matches := []Subscription{{kind, channel}}
	if kind == Channel {
		name := []byte(channel)
		for _, pattern := range b.Names(Pattern) {
			if glob.Match([]byte(pattern), name) {
				matches = append(matches, Subscription{Pattern, pattern})
			}
		}
	}
	for _, through := range matches {
		b.mu.Lock()
		subscribers := maps.Clone(b.since[through.Kind][through.Name])
		b.mu.Unlock()
		for s, since := range subscribers {
			if s.MayRead(channel) {
				fn(s, through, since)
			}
		}
	}
}

// Receivers counts the deliveries that a message to the channel would make on this node.
func (b *Broker) Receivers(kind Kind, channel string) (n int) {
	b.each(kind, channel, func(Subscriber, Subscription, int64) { n++ })
	return n
}

// Subscribers counts those who have exactly this subscription, in constant time.
func (b *Broker) Subscribers(kind Kind, name string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.since[kind][name])
}

// Names returns the names that have subscribers, in no particular order.
func (b *Broker) Names(kind Kind) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Keys(b.since[kind]))
}

// Dropped counts the messages that found the backlog full.
func (b *Broker) Dropped() uint64 { return b.dropped.Load() }
