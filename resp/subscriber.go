package resp

import (
	"errors"
	"sync"

	"limitd/internal/base/buffers"
	"limitd/internal/base/pubsub"
)

var errSlowSubscriber = errors.New("a subscriber's unread messages exceed resp.output_buffer or resp.max_buffers")

// inbox holds the messages of a subscriber until a goroutine, which lives as long as there are
// any, has written them. The broker therefore never waits for a client.
//
// Bounds of a subscriber:
//
//   - A subscription takes 512 bytes plus the length of its name. Each connection has 68 KiB for
//     subscriptions. Connections that need more share half of resp.max_buffers. A connection can
//     have 128 patterns, of 4,096 bytes together.
//   - A subscriber is disconnected after resp.write_timeout, or when about twice resp.output_buffer
//     is unread.
type inbox struct {
	// gate is held while messages are written, and by the connection from a change of its
	// subscriptions until that is confirmed. No message can then come before "subscribe" or
	// after "unsubscribe".
	gate   sync.Mutex
	paused bool // the connection holds the gate

	mu      sync.Mutex
	queue   []delivery
	mem     buffers.Share // of resp.max_buffers: the queue and the message being written
	writing bool
	closed  bool
}

type delivery struct {
	through pubsub.Subscription
	message *pubsub.Message
}

func (in *inbox) pause() {
	if !in.paused {
		in.gate.Lock()
		in.paused = true
	}
}

func (in *inbox) resume() {
	if in.paused {
		in.paused = false
		in.gate.Unlock()
	}
}

// MayRead implements pubsub.Subscriber. A subscriber may be idle during a reload of the users.
func (c *client) MayRead(channel string) bool {
	return c.srv.svc.Users.Current(c.user()).Authorize(MayData, []byte(channel)) == nil
}

// Receive implements pubsub.Subscriber. It disconnects a client that has fallen too far behind.
func (c *client) Receive(through pubsub.Subscription, m *pubsub.Message) {
	in := &c.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	in.mem.Of = &c.srv.buffers
	switch {
	case in.closed:
	case in.mem.Held() > c.srv.cfg.OutputBuffer || !in.mem.Hold(in.mem.Held()+m.Size()):
		in.closed = true
		c.srv.svc.Refusals.Note(errSlowSubscriber.Error(), c.addr)
		if c.hangUp != nil {
			go c.hangUp()
		}
	default:
		in.queue = append(in.queue, delivery{through, m})
		if !in.writing {
			in.writing = true
			go c.writeMessages()
		}
	}
}

func (c *client) writeMessages() {
	in := &c.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	for len(in.queue) > 0 && !in.closed {
		n, size := 0, 0
		for ; n < len(in.queue) && size < flushSize; n++ {
			size += in.queue[n].message.Size()
		}
		batch := in.queue[:n]
		in.queue = in.queue[n:]
		in.mu.Unlock()
		c.writeBatch(batch)
		clear(batch)
		in.mu.Lock()
		in.mem.Hold(in.mem.Held() - size)
	}
	in.mem.Hold(0)
	in.queue, in.writing = nil, false
}

func (c *client) writeBatch(batch []delivery) {
	c.inbox.gate.Lock()
	defer c.inbox.gate.Unlock()
	var out []byte
	for _, d := range batch {
		if c.subs.has(d.through.Kind, d.through.Name) {
			out = c.appendMessage(out, d.through, d.message.Channel, d.message.Text)
		}
	}
	if len(out) > 0 {
		c.srv.svc.Metrics.BytesOut.Add(uint64(len(out)))
		c.out.Write(out) // the connection's own goroutine notices an error
	}
}

func (c *client) appendMessage(dst []byte, through pubsub.Subscription, channel, text string) []byte {
	start, words := len(dst), []string{kindPrefix[through.Kind] + "message"}
	if through.Kind == toPattern {
		words = append(words, through.Name)
	}
	dst = appendStrings(dst, append(words, channel, text))
	if c.p() == 3 {
		dst[start] = '>'
	}
	return dst
}

// register tells the broker of a new subscription. A Sentinel listener has only its own channel.
func (c *client) register(kind int, name string) {
	if c.mode != Sentinel {
		c.srv.svc.Broker().Subscribe(c, pubsub.Subscription{Kind: kind, Name: name})
	}
}

func (c *client) unregister(kind int, name string) {
	c.srv.svc.Broker().Unsubscribe(c, pubsub.Subscription{Kind: kind, Name: name})
}

// endSubscriptions drops all subscriptions, without confirmations.
func (c *client) endSubscriptions() {
	for kind := range kindPrefix {
		for _, name := range c.subs.list(kind) {
			c.unregister(kind, name)
			c.subs.remove(kind, name)
		}
	}
}
