package proxy

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"limitd/internal/proxy/link"
)

const (
	// lastAttempts is the end of the timeout, in which a node must answer even without a leader. It
	// is twice a node's default wait for one.
	lastAttempts = 400 * time.Millisecond

	retryPause    = 5 * time.Millisecond
	retryPauseMax = 50 * time.Millisecond

	// maxWaits bounds how often a command's own wait postpones the deadline, in case it always fails slowly.
	maxWaits = 8

	// stayFor is how long a session stays with a follower after the leader has refused it.
	stayFor = 10 * time.Second
)

var (
	errRelay     = errors.New("the connection must be relayed")
	errUndecided = errors.New("no leader has decided the batch")
	errInDoubt   = errors.New("no leader has confirmed the batch")
	errRenumber  = errors.New("the call is still denied")
	errTaken     = errors.New("invalid reply: the node has not run whole commands")
)

// delivery is the attempts to have one batch answered.
type delivery struct {
	size     int // of the batch, which is the same in every copy
	deadline time.Time
	waits    int           // how often a command's own wait has postponed the deadline
	waited   time.Duration // in all
	failed   *node         // of the last attempt
}

// notCounting postpones the deadline by a command's own wait. After a wait of more than the timeout, the next
// failure is a new one, and has the whole timeout again.
func (d *delivery) notCounting(wait, timeout time.Duration) {
	d.waited += wait
	switch {
	case wait > timeout:
		d.deadline, d.waits = time.Now().Add(timeout), 0
	case d.waits < maxWaits:
		d.deadline = d.deadline.Add(wait)
		d.waits++
	}
}

// deliver sends the first commands until a node answers them, and leaves its answer in s.reply.
func (s *session) deliver() error {
	now := time.Now()
	d := delivery{size: s.doubt, deadline: now.Add(s.p.cfg.Timeout)}
	if d.size == 0 {
		d.size = len(s.in.batch())
	}
	lastFailures := 0
	for pause := time.Duration(0); ; pause = min(max(2*pause, retryPause), retryPauseMax) {
		v, last := s.awaitLeader(&d, now)
		err := s.connect(v, &d)
		if err == nil {
			err = s.attempt(&d, last)
		}
		if err == nil && last {
			s.p.stats.timeouts.Add(1)
		}
		if err == nil || err == errRelay {
			return err
		}
		s.disconnect()
		if last {
			lastFailures++
		}
		triedAll := last && lastFailures >= len(v.led)+len(v.leaderless)
		if isFinal(err) || triedAll || time.Until(d.deadline) <= pause {
			return err
		}
		time.Sleep(pause)
		now = time.Now()
	}
}

// isFinal reports whether every node would fail an attempt in the same way.
func isFinal(err error) bool {
	if reply, ok := err.(link.ErrorReply); ok {
		return hasCode(reply, "ERR Protocol error:")
	}
	return err == errBuffers || errors.As(err, new(loginError))
}

// awaitLeader waits until some node knows a leader, and returns the view. If there is no more time for
// that, last is set: any node must then answer, with an error or as a policy's on_error says. In an outage
// that has outlasted the timeout, that happens at once.
func (s *session) awaitLeader(d *delivery, now time.Time) (v *view, last bool) {
	for ; ; now = time.Now() {
		v = s.p.nodes.view()
		if !s.begun && s.doubt == 0 {
			v = v.forNewSessions()
		}
		until := d.deadline
		if end := v.outage.Add(s.p.cfg.Timeout); len(v.led) == 0 && end.Before(until) {
			until = end
		}
		left := s.beforeLastAttempts(until).Sub(now)
		if len(v.led) > 0 || left <= 0 {
			return v, left <= 0
		}
		select {
		case <-v.outdated:
		case <-time.After(left):
		}
	}
}

func (s *session) beforeLastAttempts(deadline time.Time) time.Time {
	return deadline.Add(-min(lastAttempts, s.p.cfg.Timeout/2))
}

// connect makes sure that the session has a connection to the best node.
func (s *session) connect(v *view, d *delivery) error {
	now := time.Now()
	if s.up != nil && !s.up.usable(now) {
		s.disconnect()
	}
	candidates := v.led
	if len(candidates) == 0 {
		candidates = v.leaderless
	}
	if i := slices.IndexFunc(candidates, func(p peer) bool { return s.up != nil && p.node == s.up.peer.node }); i >= 0 {
		s.up.peer.numbered = candidates[i].numbered
		if v.leader != nil && v.leader.node != s.up.peer.node && now.After(s.stayUntil) {
			// The leader saves a hop, but this node still works.
			if s.moveTo(*v.leader, now.Add(silence)) != nil {
				s.stayUntil = now.Add(stayFor)
			}
		}
		return nil
	}
	if len(candidates) == 0 {
		return cmp.Or(v.err, errNotProbed)
	}

	next := candidates[rand.IntN(len(candidates))]
	if v.leader != nil && v.leader.node != d.failed {
		next = *v.leader
	} else if others := slices.DeleteFunc(slices.Clone(candidates), func(p peer) bool { return p.node == d.failed }); len(others) > 0 {
		next = others[rand.IntN(len(others))]
	}
	d.failed = next.node
	deadline := now.Add(dialTimeout)
	if d.deadline.Before(deadline) {
		deadline = d.deadline
	}
	return s.moveTo(next, deadline)
}

// moveTo connects to a node and restores the session there. After an error, the old connection remains.
func (s *session) moveTo(to peer, deadline time.Time) error {
	up, err := dial(to.life, to.node, deadline)
	if err != nil {
		return err
	}
	if err := up.restore(&s.state, deadline); err != nil {
		up.close()
		return err
	}
	s.disconnect()
	up.peer, s.up = to, up
	if s.begun {
		s.p.stats.moves.Add(1)
	}
	return nil
}

func (s *session) disconnect() {
	if s.up != nil {
		s.up.close()
		s.up = nil
	}
}

// attempt sends one copy of the batch, and reads the reply.
func (s *session) attempt(d *delivery, last bool) error {
	up := s.up
	d.failed = up.peer.node
	if up.peer.older {
		return errRelay
	}
	q := link.Request{Slot: s.slot.name, Number: s.slot.number, Waited: d.waited}
	if s.doubt > 0 {
		q.Flags |= link.Again
		s.p.stats.resends.Add(1)
	} else {
		s.unnumbered = !up.peer.numbered
	}
	if s.unnumbered {
		q.Number = 0
	}
	deadline := s.beforeLastAttempts(d.deadline)
	if last {
		deadline = d.deadline
		q.Flags |= link.Last
		if s.pipelineContinues(d.size) {
			q.Flags |= link.Piped
		}
	}
	if d.size > cap(s.request) && !s.hold(d.size) {
		return errBuffers
	}
	q.Commands = s.in.buf[:d.size]
	s.request = q.Append(s.request[:0])

	up.used = time.Now()
	up.conn.SetDeadline(deadline)
	up.conn.Write(s.request) // after an error, there may still be a refusal to read
	err := up.in.Reply(&s.reply, s.hold)
	if err == link.ErrWaiting {
		err = s.awaitReply(d)
	}
	if _, refused := err.(link.ErrorReply); refused {
		return err // of RL.BATCH itself, so nothing has run
	}
	if err == nil {
		err = s.checkReply(d.size)
	}
	switch err {
	case nil, errRelay, errUndecided:
	case errRenumber:
		s.doubt, d.failed = 0, nil
		s.slot.number++
	case link.ErrNoRoom:
		s.doubt, err = d.size, errBuffers
	default:
		s.doubt = d.size
	}
	return err
}

// checkReply returns nil if s.reply answers the first commands of a batch of that size.
func (s *session) checkReply(size int) error {
	switch r := &s.reply; r.Outcome {
	case link.Relay:
		return errRelay
	case link.Undecided:
		return errUndecided
	case link.InDoubt:
		return errInDoubt
	case link.Renumber:
		return errRenumber
	case link.Closing: // after a refusal of the first command, nothing is taken
	default:
		if r.Taken == 0 {
			return errTaken
		}
	}
	if _, whole := s.in.count(s.reply.Taken); !whole || s.reply.Taken > size {
		return errTaken
	}
	return nil
}

// awaitReply reads the reply of a command that waits, for as long as its node is up. If the client hangs up
// meanwhile, the node is told, so that it does not admit a call for nobody.
func (s *session) awaitReply(d *delivery) error {
	up := s.up
	up.conn.SetDeadline(time.Time{})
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
			up.closeWrite()
		}
		gone <- hungUp
	}()
	err := up.in.Reply(&s.reply, s.hold)
	s.conn.SetReadDeadline(time.Now())
	if <-gone {
		s.disconnect()
	}
	s.conn.SetReadDeadline(time.Time{})
	for len(early) > 0 {
		n := copy(s.in.room(), early)
		s.in.add(n)
		early = early[n:]
	}
	d.notCounting(time.Since(up.used), s.p.cfg.Timeout)
	return err
}
