package resp

import (
	"errors"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/limiter"
)

// partsRun is one RL.RUN. Each part runs on a new client, so nothing passes from one session to another.
type partsRun struct {
	parts   []link.Part
	replies [][]byte // one for each part
	group   limiter.Group
	helpers sync.WaitGroup        // the parts that have their own goroutines
	failure atomic.Pointer[error] // ends the connection
}

// runParts is RL.RUN.
func (c *client) runParts(args [][]byte) {
	c.settle()
	l := c.link.Load()
	if l == nil {
		c.s.out = redcon.AppendError(c.s.out, "ERR RL.RUN must follow RL.LINK")
		return
	}
	r := &l.run
	var err error
	r.parts, err = link.ParseRun(r.parts, args)
	if err != nil {
		c.s.out = redcon.AppendError(c.s.out, "ERR "+err.Error())
		return
	}
	defer clear(r.parts) // they point into the read buffer
	if c.guest.Load() != nil {
		c.detach()
	}
	if first := &r.parts[0]; first.Mode >= link.Attach {
		err := c.attach(l, first)
		c.s.out = appendOutcome(c.s.out, link.Answered, err)
		return
	}

	r.replies = slices.Grow(r.replies[:0], len(r.parts))[:len(r.parts)]
	r.runAll(c, l)
	if failure := r.failure.Load(); failure != nil {
		c.quit = *failure // the proxy resends each part alone
		return
	}
	for i, reply := range r.replies {
		c.s.out = append(c.s.out, reply...)
		if cap(reply) > keepSize/link.MaxParts {
			r.replies[i] = nil
		}
	}
}

var spareClients = sync.Pool{New: func() any { return new(client) }}

// runAll runs the parts on the link's goroutine. It gathers the calls of all, submits them together, and
// then makes the replies. A part that could block before the submission gets its own goroutine.
func (r *partsRun) runAll(conn *client, l *proxyLink) {
	defer r.helpers.Wait()
	var begun [link.MaxParts]*client
	for i := range r.parts {
		c := conn.clientFor(l, &r.parts[i])
		r.guard(conn, func() {
			if r.begin(c, l, &r.parts[i]) {
				begun[i] = c
				return
			}
			r.helpers.Go(func() { r.guard(conn, func() { r.finish(c, i) }) })
		})
	}
	conn.srv.svc.Submit(&r.group)
	for i, c := range begun[:len(r.parts)] {
		if c != nil {
			r.guard(conn, func() { r.finish(c, i) })
		}
	}
}

// guard turns a panic into the end of the connection. The other parts must finish first, because their
// calls point into its read buffer.
func (r *partsRun) guard(conn *client, step func()) {
	defer func() {
		if v := recover(); v != nil {
			conn.srv.log.Error("a command panicked; its connection is closed", "client", conn.addr, "panic", v, "stack", string(debug.Stack()))
			r.failure.Store(new(error(panicError{v})))
		}
	}()
	step()
}

// clientFor returns a new client for a part that has arrived on c.
func (c *client) clientFor(l *proxyLink, part *link.Part) *client {
	fresh := spareClients.Get().(*client)
	*fresh = client{srv: c.srv, s: c.srv.partPool.get(), mode: c.mode, front: c.front, addr: c.addr, laddr: c.laddr, ip: c.ip}
	fresh.proto.Store(2)
	fresh.stats.began = c.stats.began
	if part.Mode == link.MayWait {
		fresh.out, fresh.watch = c.out, c.watch
	} else {
		fresh.sharing = l
	}
	return fresh
}

// begin restores a part's session on c, and gathers its calls. It reports whether the link's goroutine may
// finish the part: that is so if it is the only one, or will wait for nothing but the group's calls.
func (r *partsRun) begin(c *client, l *proxyLink, part *link.Part) bool {
	err := c.restorePart(l, part)
	if c.proxied.wouldWait {
		c.s.out = appendOutcome(c.s.out, link.WouldWait, nil)
		return true
	}
	if err != nil {
		c.s.out = appendOutcome(c.s.out, link.Refused, err)
		return true
	}
	c.updateGuest(nil) // so that a batch that waits can be listed and killed
	inGroup := len(r.parts) > 1
	c.gatherRequest(&part.Request, inGroup)
	if !inGroup || len(c.s.chunk.Calls) == 0 {
		return !c.proxied.needsGoroutine
	}
	c.addressCalls()
	c.proxied.staged = c.srv.svc.Stage(&r.group, c.user(), &c.s.chunk)
	return c.proxied.staged
}

// finish waits for the reply of part i, and releases its client.
func (r *partsRun) finish(c *client, i int) {
	switch {
	case c.proxied.needsGoroutine:
		c.runRequest(&r.parts[i].Request)
	case c.proxied.running:
		c.finishRequest()
	}
	if c.quit == errGuessing {
		r.failure.Store(&errGuessing)
	}
	r.replies[i] = append(r.replies[i][:0], c.s.out...)
	c.count()
	c.endTransaction()
	c.srv.partPool.put(c.s)
	spareClients.Put(c)
}

func (c *client) restorePart(l *proxyLink, part *link.Part) error {
	g, err := l.proxy.find(c, part)
	if err == nil {
		err = c.enter(g, part.Login)
	}
	if err != nil || len(part.Session) == 0 {
		return err
	}
	if c.user() == nil {
		return errKilled // the session began before there were passwords
	}
	err = c.restoreSession(part.Session, part.Queue)
	if err == errQueue && part.Flags&link.Again == 0 {
		c.tx.failed = true // as when a connection's user loses a permission; no EXEC can have run
		return nil
	}
	if err != nil {
		return errors.New(errResume + err.Error())
	}
	return nil
}

// appendOutcome appends the reply to a part of which nothing has run. With an error, that is a refusal.
func appendOutcome(dst []byte, outcome link.Outcome, err error) []byte {
	reply := link.Reply{Outcome: outcome}
	if err != nil {
		reply = link.Reply{Outcome: link.Refused, Replies: []byte(err.Error())}
	}
	return append(append(reply.AppendHead(dst), reply.Replies...), "\r\n"...)
}
