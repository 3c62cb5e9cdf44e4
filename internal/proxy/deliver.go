package proxy

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
)

// maxWaits bounds how often a command's own wait postpones the deadline, in case it always fails slowly.
const maxWaits = 8

// maxReturns bounds the copies in a row for a node that returns them, in case it cannot reach the leader that it knows.
const maxReturns = 8

var (
	errRelay     = errors.New("the connection must be relayed")
	errUndecided = errors.New("no leader has decided the batch")
	errInDoubt   = errors.New("no leader has confirmed the batch")
	errRenumber  = errors.New("the call is still denied")
	errTaken     = errors.New("invalid reply: the node has not run whole commands")
	errWouldWait = errors.New("the batch needs a private connection")
	errHungUp    = errors.New("TRYAGAIN the client hung up while its call waited for a connection")
	errMoved     = errors.New("the proxy has moved to another cluster since it sent the command")
)

// unsent is the error of an attempt whose batch has not left the proxy.
type unsent struct{ error }

func (e unsent) Unwrap() error { return e.error }

// borrow takes a connection for an attempt with that deadline.
func borrow(get func(time.Time) (*watch.Conn, error), deadline time.Time) (*watch.Conn, error) {
	up, err := get(deadline)
	if err != nil {
		return nil, unsent{err}
	}
	return up, nil
}

// timeLeft returns the link.Request.Left of an attempt.
func timeLeft(deadline time.Time) time.Duration { return max(time.Until(deadline), time.Millisecond) }

// delivery is the attempts to have one batch answered.
type delivery struct {
	size      int // of the batch, which is the same in every copy
	deadline  time.Time
	waits     int           // how often a command's own wait has postponed the deadline
	waited    time.Duration // in all
	lastTried *watch.Node   // is avoided in the next attempt
	mayDivert bool          // this is the first attempt, and another node could take the batch
	mayWait   bool          // a node has said that the batch needs a private connection

	shownToStandIn bool // another shard has seen the batch

	start  watch.Mark
	frozen time.Duration // since the start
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
	d := delivery{size: s.doubt, start: s.p.nodes.Mark(now), deadline: now.Add(s.p.cfg.Timeout)}
	if d.size == 0 {
		d.size = len(s.in.batch())
	}
	s.presence.begin(now)
	defer s.countIfGaveUp(&d)
	s.overdue.StartForBatch(now)
	defer s.overdue.Stop()
	s.p.nodes.BeforeBatch()
	lastFailures := 0
	for pause := time.Duration(0); ; pause = min(max(2*pause, timers.FirstRetry), timers.LongestRetry) {
		v, last, answered := s.awaitLeader(&d)
		if answered {
			return nil
		}
		if s.abandoned() {
			return errAbandoned
		}
		to, err := s.choose(v, &d)
		if err == nil {
			err = s.attempt(&d, v, to, last)
		}
		// That node has later news than the view, which may still name a leader that hangs.
		for i := 0; i < maxReturns && s.returned(err) && time.Now().Before(s.endOfPatience(&d)); i++ {
			err = s.attempt(&d, v, to, last)
		}
		if errors.Is(err, errAbandoned) {
			return err
		}
		foundLeader := v.InOutage() && !s.p.nodes.View().InOutage()
		if err == nil && foundLeader {
			if worth, mayHaveCharged := s.worthRepeating(&d); worth {
				if mayHaveCharged {
					s.doubt, s.doubtIn = d.size, v.History
				}
				s.own.discard() // it no longer has the state from before the batch
				continue
			}
		}
		if err == nil && last {
			s.p.stats.timeouts.Add(1)
		}
		if err == nil && s.reply.Outcome == link.Decided {
			s.p.nodes.NoteDecided()
		}
		if err == nil || err == errRelay {
			s.settleAt(to.Node)
			return err
		}
		s.skipFreezes(&d)
		s.p.nodes.HurryForCall()
		if last {
			lastFailures++
		}
		triedAll := last && !foundLeader && lastFailures >= v.NodesUp
		final := isFinal(err)
		if s.canStayHome(v, to, err) {
			s.stayUntil = time.Now().Add(timers.StayHome)
			final = false
		}
		if final || triedAll || time.Until(d.deadline) <= pause {
			return err
		}
		v.AwaitChange(pause)
	}
}

// worthRepeating reports whether a survivor has failed the batch only for lack of a leader, and there is
// time to ask one. Such a reply has no outcome that says so, because it was meant for the client.
func (s *session) worthRepeating(d *delivery) (worth, mayHaveCharged bool) {
	if s.reply.Outcome == link.Decided || !time.Now().Before(s.endOfPatience(d)) {
		return false, false
	}
	for rest := s.reply.Replies; len(rest) > 0; {
		n, reply := redcon.ReadNextRESP(rest)
		if n == 0 {
			return worth, true // a type of RESP3
		}
		switch code, _, _ := bytes.Cut(reply.Raw, []byte(" ")); string(code) {
		case "-CLUSTERDOWN", "-TRYAGAIN", "-LOADING": // a node says these only if the whole pipeline may be sent again
			return true, false
		case "-BUSY": // takes their place otherwise, and with --sharded
			worth = true
		case "-INDOUBT":
			worth, mayHaveCharged = true, true
		default:
			mayHaveCharged = true
		}
		rest = rest[n:]
	}
	return worth, mayHaveCharged
}

// returned reports whether the node of a failed attempt has asked for the next copy.
func (s *session) returned(err error) bool {
	return (err == errUndecided || err == errInDoubt) && string(s.reply.Replies) == link.Returned
}

// isFinal reports whether it is of no use to try another node.
func isFinal(err error) bool {
	if errors.Is(err, errBuffers) || errors.Is(err, errHungUp) || err == errMoved {
		return true
	}
	return hasCode(err, "ERR Protocol error:") || hasCode(err, "WRONGPASS") || hasCode(err, link.Killed)
}

// settleAt notes the node that has answered.
func (s *session) settleAt(n *watch.Node) {
	if old := s.home.Swap(n); old != nil && old != n {
		s.p.stats.moves.Add(1)
	}
}

// canStayHome reports whether another node has refused the session while its last one is up. The leader
// would only save a hop, and it may not have the password that the last node has accepted.
func (s *session) canStayHome(v *watch.View, tried watch.Peer, err error) bool {
	home := s.home.Load()
	return notRun(err) && !errors.Is(err, errHungUp) && tried.Node != home && indexOf(v.Candidates(), home) >= 0
}

// notRun reports whether an attempt has failed before a node could run the batch.
func notRun(err error) bool {
	switch err.(type) {
	case unsent, link.ErrorReply:
		return true
	}
	return false
}

// awaitLeader waits until some node knows a leader, and returns the view. If there is no more time for
// that, last is set: any node must then answer, with an error or as a policy's on_error says. In an outage
// that has outlasted the timeout, that happens at once. If a stand-in answers the batch meanwhile, answered is set.
func (s *session) awaitLeader(d *delivery) (v *watch.View, last, answered bool) {
	for {
		s.skipFreezes(d)
		v = s.p.nodes.View()
		if !s.begun && s.doubt == 0 {
			v = v.ForNewSessions()
		}
		left := time.Until(s.endOfPatience(d))
		if v.InOutage() {
			left = min(left, time.Until(v.ElectingUntil()))
		}
		last = left <= 0
		if last && d.frozen == 0 {
			s.p.nodes.NoteTimeout(s.p.cfg.Timeout - time.Until(d.deadline))
		}
		if s.mayUseStandIn(v) && (last || !d.shownToStandIn) {
			answered = s.askStandIn(d, last)
		}
		if answered && last {
			s.p.stats.timeouts.Add(1)
		}
		if !v.InOutage() || last || answered {
			return v, last, answered
		}
		v.AwaitChange(left)
		s.p.nodes.Beat() // so that all of this wait counts, if a freeze follows
	}
}

func (s *session) endOfPatience(d *delivery) time.Time {
	return d.deadline.Add(timers.Patience(s.p.cfg.Timeout) - s.p.cfg.Timeout)
}

// skipFreezes postpones the deadline by the freezes since the last call.
func (s *session) skipFreezes(d *delivery) {
	frozen := s.p.nodes.FrozenSince(d.start)
	if frozen >= timers.ResendWithin {
		d.deadline = time.Now()
	} else if frozen > d.frozen {
		// notCounting may already have skipped the same time.
		d.deadline = time.Now().Add(min(time.Until(d.deadline)+frozen-d.frozen, s.p.cfg.Timeout))
		s.p.nodes.BeforeBatch() // an outage from before the freeze may be over
	}
	d.frozen = frozen
}

func indexOf(peers []watch.Peer, n *watch.Node) int {
	return slices.IndexFunc(peers, func(p watch.Peer) bool { return p.Node == n })
}

// choose returns the node for the next attempt: the leader, the session's last node, or any other.
func (s *session) choose(v *watch.View, d *delivery) (watch.Peer, error) {
	candidates := v.Candidates()
	if s.doubt > 0 && s.doubtIn.Known() {
		// Another history may have the first copy's effect without the record of its slot.
		if v.History != s.doubtIn {
			return watch.Peer{}, errMoved
		}
		mayJoinAnother := func(p watch.Peer) bool { return p.Status.Linked() && !p.Status.History.Known() }
		candidates = slices.DeleteFunc(slices.Clone(candidates), mayJoinAnother)
	}
	if len(candidates) == 0 {
		return watch.Peer{}, v.Cause()
	}
	if i := indexOf(candidates, d.lastTried); i >= 0 && len(candidates) > 1 {
		candidates = slices.Delete(slices.Clone(candidates), i, i+1)
	}
	home := indexOf(candidates, s.home.Load())
	staying := home >= 0 && time.Now().Before(s.stayUntil)
	switch {
	case !staying && v.Leader != nil && indexOf(candidates, v.Leader.Node) >= 0:
		return *v.Leader, nil
	case home >= 0:
		return candidates[home], nil
	}
	return candidates[rand.IntN(len(candidates))], nil
}

// attempt sends one copy of the batch, and reads the reply. After errRelay, s.own is ready for relaying.
func (s *session) attempt(d *delivery, v *watch.View, to watch.Peer, last bool) error {
	d.mayDivert = d.lastTried == nil && len(v.Led) > 1
	d.lastTried = to.Node
	s.trying.Store(to.Node)
	deadline := d.deadline
	if !last {
		deadline = s.endOfPatience(d)
		deadline = deadline.Add(max(0, timers.ShortestAttempt-time.Until(deadline)))
	}
	if to.Status.Older {
		return s.tie(to, deadline)
	}
	part := s.nextCopy(d, to, last)
	err := s.send(d, to, &part, deadline)
	if err == errWouldWait {
		d.mayWait = true
		err = s.send(d, to, &part, deadline)
	}
	switch {
	case err == nil, err == errUndecided, notRun(err):
	case err == errRelay:
		return s.tie(to, deadline)
	case err == errRenumber:
		s.doubt, d.lastTried = 0, nil
		s.slot.number++
	default:
		s.doubt, s.doubtIn = d.size, v.History
	}
	if err == link.ErrNoRoom {
		return errBuffers
	}
	return err
}

// nextCopy returns the batch, with the session's state from before it.
func (s *session) nextCopy(d *delivery, to watch.Peer, last bool) link.Part {
	q := link.Request{Slot: s.slot.name, Number: s.slot.number, Waited: d.waited}
	if s.doubt > 0 {
		q.Flags |= link.Again
		s.p.stats.resends.Add(1)
	} else {
		s.unnumbered = !to.Status.Numbered
	}
	if s.unnumbered {
		q.Number = 0
	}
	if last {
		q.Flags |= link.Last
		if s.pipelineContinues(d.size) {
			q.Flags |= link.Piped
		}
		if s.p.cfg.Sharded && to.Status.Extended {
			q.Flags |= link.SayBusy
		} else if s.p.cfg.Sharded {
			q.Flags |= link.Piped // which gives BUSY too, with a longer text
		}
	}
	q.Commands = s.in.buf[:d.size]
	return link.Part{Request: q, ID: s.id, Token: s.token, Port: s.port, Login: s.state.login, Session: s.state.session, Queue: s.state.queue}
}

// isLarge reports whether a part needs a private connection.
func isLarge(part *link.Part) bool {
	return len(part.Queue) > maxSharedQueue || !new(link.Run).Fits(part)
}

// send sends a copy on the kind of connection that it needs.
func (s *session) send(d *delivery, to watch.Peer, part *link.Part, deadline time.Time) (err error) {
	switch {
	case isLarge(part) || !to.Status.Linked():
		err = s.sendAttached(d, to, part, deadline)
	case d.mayWait:
		err = s.sendWaiting(d, to.Node, part, deadline)
	default:
		err = s.sendShared(to.Node, part, deadline, d.mayDivert)
	}
	if err != nil {
		return err
	}
	return s.checkReply(d.size)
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
	case link.WouldWait:
		return errWouldWait
	case link.Refused:
		return link.ErrorReply(r.Replies)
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
