package resp

import (
	"errors"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
)

// partsRun is one RL.RUN. Each part runs on a new client, so nothing passes from one session to another.
type partsRun struct {
	parts       []link.Part
	replies     [][]byte // one for each part
	next        atomic.Int32
	unsubmitted atomic.Int32 // parts whose calls have not gone to the limiter
	helpers     sync.WaitGroup
	failure     atomic.Pointer[error] // ends the connection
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
	r.next.Store(0)
	r.unsubmitted.Store(int32(len(r.parts)))
	r.work(c, l)
	r.helpers.Wait()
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

// work runs parts until none is left. A part may block until its round is committed, and the others
// should be in the same round. So each goroutine first starts one more, which takes over if it blocks.
func (r *partsRun) work(conn *client, l *proxyLink) {
	defer func() {
		if v := recover(); v != nil {
			conn.srv.log.Error("a command panicked; its connection is closed", "client", conn.addr, "panic", v, "stack", string(debug.Stack()))
			r.failure.Store(new(error(panicError{v})))
		}
	}()
	helped := false
	for {
		i := int(r.next.Add(1)) - 1
		if i >= len(r.parts) {
			return
		}
		if !helped && i+1 < len(r.parts) {
			helped = true
			r.helpers.Go(func() { r.work(conn, l) })
		}

		c := spareClients.Get().(*client)
		*c = client{srv: conn.srv, s: conn.srv.partPool.get(), mode: conn.mode, front: conn.front, addr: conn.addr, laddr: conn.laddr, ip: conn.ip}
		c.proto.Store(2)
		c.stats.began = conn.stats.began
		if r.parts[i].Mode == link.MayWait {
			c.out, c.watch = conn.out, conn.watch
		} else {
			c.sharing = l
		}
		c.runPart(l, &r.parts[i])
		if c.quit == errGuessing {
			r.failure.Store(&errGuessing)
		}
		r.replies[i] = append(r.replies[i][:0], c.s.out...)
		c.count()
		c.endTransaction()
		conn.srv.partPool.put(c.s)
		spareClients.Put(c)
	}
}

// runPart restores a session on a new client, and runs its batch. It leaves the reply in the output.
func (c *client) runPart(l *proxyLink, part *link.Part) {
	err := c.restorePart(l, part)
	switch {
	case c.proxied.wouldWait:
		c.s.out = appendOutcome(c.s.out, link.WouldWait, nil)
	case err != nil:
		c.s.out = appendOutcome(c.s.out, link.Refused, err)
	default:
		c.updateGuest(nil) // so that a batch that waits can be listed and killed
		c.runRequest(part.Request)
	}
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
