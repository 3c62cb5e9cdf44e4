package proxy

import (
	"crypto/rand"
	"errors"
	"hash/maphash"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/base/buffers"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
	"limitd/internal/wire"
)

const (
	outputBuffer = 8 << 20 // unread replies, above which no further command is sent

	// ownMemory is what a session may hold without counting against Config.MaxBuffers.
	ownMemory = 64 << 10
)

// sessionState is what the last node has said of a session; see link.Reply.
type sessionState struct {
	login, session, queue []byte
	loginHash             uint64
}

// session is one client's connection and its goroutine.
type session struct {
	p    *Proxy
	conn net.Conn
	in   input
	out  buffers.Outbox
	mem  buffers.Share

	id    link.SessionID
	token [16]byte // by which a node knows that it has checked the password
	port  uint16   // of the client

	wholeBy time.Time // the deadline for the rest of a large command

	slot       slot
	state      sessionState
	doubt      int          // the first bytes of the input, of which a copy under the present number may have taken effect
	doubtIn    link.History // got those copies
	unnumbered bool         // those copies had no number, because the cluster could not take one
	begun      bool         // a batch has been answered
	piped      bool         // the last replies were written while more of the client's pipeline was there

	partlyDecided bool // piped, and a leader has decided some of that pipeline's writes

	home      atomic.Pointer[watch.Node] // has answered the last batch
	trying    atomic.Pointer[watch.Node] // has got the latest copy
	own       private
	overdue   *watch.Alarm
	presence  presence
	stayUntil time.Time // after a failed move to the leader, when to try again

	request  []byte     // memory of the next RL.BATCH
	reply    link.Reply // memory of the next reply
	answered chan error // the result of a batch in a group
}

func newSession(p *Proxy, conn net.Conn) *session {
	s := &session{p: p, conn: conn, in: newInput(p.cfg.MaxRequestBytes), answered: make(chan error, 1)}
	s.overdue = p.nodes.NewAlarm(s.lookAtClient)
	rand.Read(s.token[:])
	if from, ok := conn.RemoteAddr().(*net.TCPAddr); ok {
		s.port = uint16(from.Port)
	}
	s.mem.Of = &p.buffers
	s.out.Init(conn, &p.buffers, timers.ClientWrite, outputBuffer)
	return s
}

// errClosed ends a session whose client has had all its replies.
var errClosed = errors.New("closed")

// serve answers the client until either side ends the connection.
func (s *session) serve() {
	var err error
	for err == nil {
		switch {
		case len(s.in.sizes) > 0:
			err = s.answerBatch()
		case s.in.err != nil:
			err = s.in.err
		default:
			err = s.awaitInput()
		}
	}
	s.own.discard()
	if _, refused := err.(wire.ProtocolError); refused {
		s.out.Write(redcon.AppendError(nil, "ERR "+err.Error()))
	} else if err == errBuffers {
		s.out.Write(redcon.AppendError(nil, err.Error()))
	}
	s.mem.Hold(0)
	s.out.Wait()
	linger(s.conn)
}

// linger closes a connection. Closing it with unread input would reset it, and discard the last replies.
func linger(conn net.Conn) {
	defer conn.Close()
	if c, ok := conn.(interface{ CloseWrite() error }); ok && c.CloseWrite() == nil {
		conn.SetReadDeadline(time.Now().Add(timers.Linger))
		io.Copy(io.Discard, conn)
	}
}

// awaitInput waits until the client sends more.
func (s *session) awaitInput() error {
	if len(s.in.buf) >= link.MaxBatch { // the command holds shared memory
		if s.wholeBy.IsZero() {
			s.wholeBy = time.Now().Add(timers.ClientUpload)
		}
		return s.readUntil(s.wholeBy)
	}
	if s.p.stopping.Load() {
		return errClosed
	}
	return s.read()
}

var errBuffers = errors.New("ERR the buffers of all connections have reached limitd proxy --max-buffers")

func (s *session) read() error {
	if !s.hold(s.in.nextSize() - cap(s.in.buf)) {
		return errBuffers
	}
	n, err := s.conn.Read(s.in.room())
	s.in.add(n)
	return err
}

func (s *session) readUntil(deadline time.Time) error {
	s.conn.SetReadDeadline(deadline)
	defer s.conn.SetReadDeadline(time.Time{})
	return s.read()
}

// hold counts the session's memory, with that many more bytes, and reports whether there is room for it.
func (s *session) hold(more int) bool {
	size := s.in.memory(cap(s.in.buf)) + cap(s.request) + cap(s.state.session) + cap(s.state.queue)
	size += cap(s.reply.Replies) + cap(s.reply.Session) + cap(s.reply.Queue)
	return s.mem.Hold(max(0, size+more-ownMemory))
}

// answerBatch has the first commands answered, and writes their replies.
func (s *session) answerBatch() error {
	s.supplyKeptScripts()
	err := s.deliver()
	if err == errRelay {
		return s.relay()
	}
	if err != nil {
		s.fail(err)
		return errClosed
	}

	r := &s.reply
	if s.in.script {
		r.Replies = s.p.scripts.answerLoads(s.in.buf[:r.Taken], r.Replies)
	}
	s.noteTraits()
	s.keepState(r)
	s.releasePrivate()
	s.piped = len(s.in.buf) > r.Taken || s.in.filled
	s.partlyDecided = s.piped && (s.partlyDecided || r.Outcome == link.Decided)
	s.in.drop(r.Taken)
	s.begun = true
	s.wholeBy = time.Time{}
	// Another node may have ended the first copy at a later command. So the rest stays in doubt, under
	// the same number, until the leader has recorded a batch with that number.
	s.doubt = max(0, s.doubt-r.Taken)
	if r.Outcome == link.Decided {
		s.doubt = 0
	}
	if s.doubt == 0 {
		s.slot.number++
	}
	s.p.stats.batches.Add(1)

	_, err = s.out.Write(r.Replies)
	if err == nil && r.Outcome == link.Closing {
		err = errClosed
	}
	s.dropLargeBuffers()
	return err
}

// keepState copies the description of the session from a reply.
func (s *session) keepState(r *link.Reply) {
	if r.Login != nil {
		s.state.login = r.Login
		s.state.loginHash = maphash.Bytes(hashSeed, r.Login)
	}
	s.state.session = append(s.state.session[:0], r.Session...)
	if !r.KeepsQueue {
		s.state.queue = nil
	}
	s.state.queue = append(s.state.queue, r.Queue...)
}

func (s *session) dropLargeBuffers() {
	const large = link.MaxBatch + 1<<10
	for _, b := range [...]*[]byte{&s.request, &s.reply.Replies, &s.reply.Session, &s.reply.Queue} {
		if cap(*b) > large {
			*b = nil
		}
	}
	s.hold(0)
}

// readArrived reads what the client has already sent.
func (s *session) readArrived() {
	if s.in.err == nil {
		s.readUntil(time.Now().Add(time.Millisecond))
	}
}

// pipelineContinues reports whether the client's pipeline has more than the first n bytes of the input.
func (s *session) pipelineContinues(n int) bool {
	if !s.piped && len(s.in.buf) == n {
		s.readArrived()
	}
	return s.piped || len(s.in.buf) > n
}

// hasCode reports whether err is a node's error with that prefix.
func hasCode(err error, code string) bool {
	reply, ok := errors.AsType[link.ErrorReply](err)
	return ok && strings.HasPrefix(string(reply), code+" ")
}
