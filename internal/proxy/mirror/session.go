package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/base/buffers"
	"limitd/internal/base/switches"
	"limitd/internal/wire"
)

const (
	answerTimeout = 30 * time.Second // for the first store; the client's own timeout normally ends the wait
	writeTimeout  = 5 * time.Second
	outputBuffer  = 8 << 20
	ownMemory     = 64 << 10 // that a session may hold without counting against Config.MaxBuffers
)

// session is one client's connection and its goroutine.
type session struct {
	m      *Mirror
	client net.Conn
	in     input
	out    buffers.Outbox
	mem    buffers.Share

	first   *conn       // to the store that answered last
	unwatch func() bool // stops first's end from ending the session
	login   login

	entered bool  // it has passed the gate, and not left
	multi   *call // the open transaction, or nil
	watch   *call // the WATCH commands in force, or nil
	piped   bool  // the last batch was not the end of the client's pipeline
}

func newSession(m *Mirror, client net.Conn) *session {
	s := &session{m: m, client: client, mem: buffers.Share{Of: &m.buffers}}
	s.in.parser.Bounds = wire.Bounds{Args: 1 << 20, ArgBytes: m.cfg.MaxRequestBytes, RequestBytes: m.cfg.MaxRequestBytes}
	s.in.parser.Begin()
	s.out.Init(client, &m.buffers, writeTimeout, outputBuffer)
	return s
}

// stopReading ends the session once it has answered what it has read.
func (s *session) stopReading() { s.client.SetReadDeadline(time.Now()) }

// serve answers the client until it or the first store closes the connection.
func (s *session) serve(ctx context.Context) {
	defer s.close()
	for {
		batch, invalid := s.in.batch(s.entered)
		if len(batch) > 0 && s.answer(ctx, batch) != nil {
			return
		}
		if invalid != nil {
			s.out.Write(redcon.AppendError(nil, "ERR "+invalid.Error()))
			return
		}
		if len(batch) == 0 && s.read() != nil {
			return
		}
	}
}

func (s *session) close() {
	s.leave()
	s.disconnect()
	s.mem.Hold(0)
	s.out.Wait()
	// Closing with unread input would reset the connection, and discard the last replies.
	if c, ok := s.client.(interface{ CloseWrite() error }); ok && c.CloseWrite() == nil {
		s.client.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		io.Copy(io.Discard, s.client)
	}
	s.client.Close()
}

func (s *session) read() error {
	in := &s.in
	in.makeRoom()
	size := in.parser.Memory(cap(in.buf))
	if s.multi != nil {
		size += s.multi.memory
	}
	if s.watch != nil {
		size += s.watch.memory
	}
	if !s.mem.Hold(max(0, size-ownMemory)) {
		s.out.Write([]byte("-ERR the buffers of all connections have reached limitd proxy --max-buffers\r\n"))
		return buffers.ErrFull
	}
	n, err := s.client.Read(in.buf[len(in.buf):cap(in.buf)])
	in.buf = in.buf[:len(in.buf)+n]
	in.filled = len(in.buf) == cap(in.buf)
	return err
}

// answer has the first store answer a batch, and queues its calls for the second.
func (s *session) answer(ctx context.Context, batch []*command) error {
	if err := s.enter(ctx); err != nil {
		s.out.Write(bytes.Repeat(redcon.AppendError(nil, "ERR "+err.Error()), len(batch)))
		return err
	}
	piped := s.piped || s.in.continues()
	s.piped = s.in.continues()
	s.screen(batch, piped)
	if s.multi == nil {
		s.first.loadScripts(batch)
	}
	replies, failed := s.first.exchange(batch)
	if failed != nil {
		s.m.stats.lost.Add(int64(len(batch) - len(replies)))
	}
	var out []byte
	for i, r := range replies {
		s.m.stats.addFirst(s.first.store, batch[i], r)
		s.note(batch[i], r)
		out = s.appendReply(out, batch[i], r, piped)
	}
	if s.multi == nil && s.watch == nil {
		s.leave()
	}
	_, err := s.out.Write(out)
	return errors.Join(failed, err)
}

// enter waits for the end of a pause, and connects to the first store.
func (s *session) enter(ctx context.Context) error {
	if s.entered {
		if s.first.store != s.m.Answering() {
			return errors.New("the mirror has switched during this connection's MULTI or WATCH; the command has not run")
		}
		return nil
	}
	store := s.m.gate.enter()
	s.entered = true
	if s.first.isOpen() && s.first.store == store {
		return nil
	}
	s.disconnect()
	first, err := s.m.connect(ctx, store, s.login, answerTimeout)
	if err != nil {
		return fmt.Errorf("the proxy cannot connect to %s; the command has not run: %w", store, err)
	}
	s.first = first
	s.unwatch = context.AfterFunc(first.open, func() {
		if s.m.Answering() == store {
			s.stopReading()
		}
	})
	return nil
}

func (s *session) leave() {
	if s.entered {
		s.m.gate.leave()
		s.entered = false
	}
}

func (s *session) disconnect() {
	if s.first != nil {
		s.unwatch()
		s.first.close()
	}
}

// screen refuses or changes the commands that the first store must not get as they are.
func (s *session) screen(batch []*command, piped bool) {
	inMulti := s.multi != nil
	alone := len(batch) == 1 && !piped && !inMulti
	for _, c := range batch {
		switch {
		case slices.Contains(unsupported, c.name):
			c.refuse("ERR limitd proxy --mirror does not support " + c.name + ", because it could not follow a switch")
			if s.m.stats.refuse(c.name) { // bottleneck, for one, ignores the error
				s.m.cfg.Log.Warn("the mirror has refused a command that it does not support", "command", c.name)
			}
		case inMulti && slices.Contains(ofLogin, c.name):
			c.refuse("ERR limitd proxy --mirror does not support " + c.name + " inside MULTI")
		case alone && c.bySHA() && s.m.scripts.askFor(s.first.store, c.sha):
			c.refuse("NOSCRIPT No matching script. Please use EVAL.")
		case c.name == "COMMAND" && !inMulti:
			s.m.offer.restrict(c)
		case c.name == "CLIENT SETINFO" && len(c.args) == 4 && wire.Is(c.args[2], "lib-name"):
			s.login.library = printable(c.args[3], 64) // even if this store is too old for the command
		case c.name == "MULTI":
			inMulti = true
		case c.name == "EXEC", c.name == "DISCARD", c.name == "RESET":
			inMulti = false
		}
	}
}

// note follows the state of the connection, and queues a command or a transaction that has run. That happens
// before the client has the reply, so whatever it sends next, on any connection, is queued later.
func (s *session) note(c *command, r *reply) {
	switch {
	case c.instead != nil: // the store has not seen it
	case c.name == "EXEC" && s.multi != nil:
		if !r.failed() && !r.isNull() {
			s.mirrorTransaction(c, r)
		}
		s.endTransaction()
	case r.failed() && s.multi != nil: // it was not queued
	case !r.ran(c):
		s.m.scripts.note(s.first.store, c, r)
	case c.name == "DISCARD", c.name == "RESET":
		s.endTransaction()
		s.login.update(c)
	case s.multi != nil:
		s.multi.add(c)
	case c.name == "MULTI":
		s.multi = new(call).add(c)
	case c.name == "WATCH":
		s.watch = cmp.Or(s.watch, new(call)).add(c)
	case c.name == "UNWATCH":
		s.endTransaction()
	case slices.Contains(tried, c.name):
		s.m.trials.add(s.route(), new(call).add(c))
	case c.isMirrored():
		s.m.scripts.note(s.first.store, c, r)
		s.mirror(new(call).add(c), r)
	default:
		s.login.update(c)
	}
}

func (s *session) endTransaction() {
	s.multi = nil
	if s.watch != nil {
		s.m.trials.add(s.route(), s.watch)
		s.watch = nil
	}
}

// mirrorTransaction queues those commands of a transaction that have run. EXEC goes on after a NOSCRIPT.
func (s *session) mirrorTransaction(exec *command, r *reply) {
	whole := s.multi.add(exec)
	ran := new(call)
	for i, result := range whole.results(r) {
		c := whole.commands[i]
		s.m.scripts.note(s.first.store, c, result)
		if result.ran(c) {
			ran.add(c)
		}
	}
	if len(ran.commands) < len(whole.commands) {
		r.err = "" // the second store cannot give it
	}
	s.mirror(ran, r)
}

func (s *session) mirror(c *call, r *reply) {
	c.first = r.summary
	s.m.queue.add(s.route(), c)
}

// route leads to the second store.
func (s *session) route() route {
	to := route{s.first.store.Other(), s.login}
	to.names = names{}
	return to
}

func (s *session) appendReply(out []byte, c *command, r *reply, piped bool) []byte {
	switch {
	case c.instead != nil:
		return append(out, c.instead...)
	case piped && s.first.store == switches.Limitd && r.failed() && r.hasError("TRYAGAIN", "CLUSTERDOWN", "LOADING"):
		// limitd has seen only a part of the pipeline; see resp/pipeline_retry.go.
		return redcon.AppendError(out, "BUSY retry this command alone, because others in its pipeline may be charged: "+r.err)
	}
	return append(out, r.raw...)
}
