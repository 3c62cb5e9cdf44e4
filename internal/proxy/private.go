package proxy

import (
	"errors"
	"io"
	"os"
	"slices"
	"time"

	"limitd/internal/base/socket"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
)

// A session takes a connection from the private pool for a batch that would keep others waiting, or that
// is too large for RL.RUN. It does so for every batch at a node of protocol version 1.

// maxSharedQueue is the size of an open transaction above which the session keeps a private
// connection. Otherwise the node would queue all commands again for each further one.
const maxSharedQueue = 4 << 10

// private is a connection that one session has borrowed. The zero value is none.
type private struct {
	*watch.Conn
	node *watch.Node
	used time.Time // when its last request began
}

func (c *private) discard() {
	if c.Conn != nil {
		c.node.Private.Discard(c.Conn)
	}
	*c = private{}
}

func (c *private) giveBack() {
	if c.Conn != nil {
		c.node.Private.Put(c.Conn)
	}
	*c = private{}
}

// reuse reports whether the connection can take a request for n, and is open as far as this machine knows.
func (c *private) reuse(n *watch.Node) bool {
	if c.node != n || !n.Private.Unpark(c.Conn) {
		return false
	}
	if c.Greeting.Linked() && time.Since(c.used) >= timers.PingAfter {
		return false // a ping would become part of its transaction
	}
	return time.Since(c.used) < timers.CheckAfter || c.Open()
}

// sendWaiting sends a batch that may wait, and reads s.reply.
//
// After a failover, all waiting calls need new connections, which can take longer than the timeout. So a call
// first spends what is left of its own WAIT on that.
func (s *session) sendWaiting(d *delivery, n *watch.Node, part *link.Part, deadline time.Time) error {
	began := time.Now()
	up, err := borrow(n.Private.Get, deadline)
	queued := time.Since(began)
	if queued > timers.CheckAfter && socket.CheckOpen(s.conn) == io.EOF {
		if err == nil {
			n.Private.Put(up)
		}
		return unsent{errHungUp}
	}
	if part.Flags&link.Last == 0 && !s.p.stopping.Load() {
		spent := min(queued, max(0, s.in.waitOption()-d.waited))
		d.waited += spent
		d.deadline = d.deadline.Add(spent)
		deadline = deadline.Add(spent)
	}
	if err != nil {
		return err
	}
	s.own.discard()
	s.own = private{Conn: up, node: n}
	part.Mode, part.Waited = link.MayWait, d.waited
	err = s.exchange(d, runAlone(part, deadline), deadline)
	s.own.giveBack()
	return err
}

// sendAttached sends a batch on a connection that has the session's state, and reads s.reply.
func (s *session) sendAttached(d *delivery, to watch.Peer, part *link.Part, deadline time.Time) error {
	if len(part.Commands) > cap(s.request) && !s.hold(len(part.Commands)) {
		return unsent{errBuffers}
	}
	if !s.own.reuse(to.Node) {
		if err := s.attach(to, link.Attach, deadline); err != nil {
			return err
		}
	}
	if to.Status.Linked() {
		part.Left = timeLeft(deadline)
	}
	s.request = part.Request.Append(s.request[:0])
	err := s.exchange(d, s.request, deadline)
	switch s.reply.Outcome {
	case link.Answered, link.Decided, link.Relay:
	default: // the connection is closed, or no longer has the state from before the batch
		s.own.discard()
	}
	return err
}

// exchange sends a request on s.own and reads s.reply. It discards the connection after an error.
func (s *session) exchange(d *delivery, request []byte, deadline time.Time) error {
	if s.abandoned() {
		return unsent{errAbandoned}
	}
	s.own.used = time.Now()
	s.own.Send(request, deadline)
	err := s.own.In.Reply(&s.reply, s.hold)
	if err == link.ErrWaiting {
		err = s.awaitReply(d)
	}
	if err != nil {
		s.own.discard()
	}
	return err
}

// needsPrivate reports whether the session's state alone, such as its watched keys, is too large for RL.RUN.
// Only then can it keep a connection: a batch on a shared one would make the kept state stale.
func (s *session) needsPrivate() bool {
	return len(s.state.queue) > maxSharedQueue || len(s.state.session) > link.MaxBatch
}

// releasePrivate returns the session's connection after a batch, unless the next batch needs it too.
func (s *session) releasePrivate() {
	switch {
	case s.own.Conn == nil:
	case s.own.node != s.home.Load():
		s.own.discard()
	case s.own.Greeting.Linked() && !s.needsPrivate():
		s.own.giveBack()
		s.state.session = slices.Clone(s.state.session) // frees the room of keys that are no longer watched
	default:
		s.own.node.Private.Park(s.own.Conn)
	}
}

// attach restores the session on a private connection, which becomes s.own. After an error, the old one remains.
func (s *session) attach(to watch.Peer, mode link.Mode, deadline time.Time) error {
	if s.own.node == to.Node {
		s.own.discard()
	}
	up, err := borrow(to.Private.Get, deadline)
	if err != nil {
		return err
	}
	err = s.logIn(up, mode, deadline)
	if err == nil && len(s.state.session) > 0 {
		up.Send(link.AppendResume(nil, s.state.session, s.state.queue), deadline)
		err = up.In.OK()
	}
	if err != nil {
		to.Private.Discard(up)
		return unsent{err}
	}
	s.own.discard()
	s.own = private{Conn: up, node: to.Node, used: time.Now()}
	return nil
}

// logIn gives a private connection the session's user.
func (s *session) logIn(up *watch.Conn, mode link.Mode, deadline time.Time) error {
	if !up.Greeting.Linked() {
		if len(s.state.login) == 0 {
			return nil
		}
		up.Send(s.state.login, deadline)
		return up.In.OK()
	}
	part := link.Part{Mode: mode, ID: s.id, Token: s.token, Port: s.port, Login: s.state.login}
	up.Send(runAlone(&part, deadline), deadline)
	err := up.In.Reply(&s.reply, s.hold)
	if err == nil && s.reply.Outcome == link.Refused {
		return link.ErrorReply(s.reply.Replies)
	}
	return err
}

// runAlone encodes an RL.RUN of one part.
func runAlone(part *link.Part, deadline time.Time) []byte {
	run := link.Run{Left: timeLeft(deadline)}
	run.Add(part)
	return run.Append(nil)
}

// awaitReply reads the reply of a command that waits, for as long as its node is up. If the client hangs up
// meanwhile, the node is told, so that it does not admit a call for nobody.
func (s *session) awaitReply(d *delivery) error {
	up, began := s.own.Conn, s.own.used
	up.Stream.SetDeadline(time.Time{})
	s.overdue.Start(timers.PatientSweeps, timers.PatientSweeps)
	var early []byte // what the client sends meanwhile
	gone := make(chan bool, 1)
	go func() {
		var err error
		for err == nil && len(early) < link.MaxBatch {
			var n int
			early = slices.Grow(early, 512)
			n, err = s.conn.Read(early[len(early):cap(early)])
			early = early[:len(early)+n]
		}
		hungUp := err != nil && (!errors.Is(err, os.ErrDeadlineExceeded) || s.p.stopping.Load())
		if hungUp {
			up.CloseWrite()
		}
		gone <- hungUp
	}()
	err := up.In.Reply(&s.reply, s.hold)
	s.conn.SetReadDeadline(time.Now())
	if <-gone {
		s.own.discard()
	}
	s.conn.SetReadDeadline(time.Time{})
	for len(early) > 0 {
		n := copy(s.in.room(), early)
		s.in.add(n)
		early = early[n:]
	}
	d.notCounting(time.Since(began), s.p.cfg.Timeout)
	return err
}
