package peer

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"syscall"
	"time"
)

// accept takes connections until Close. A failing accept (no file descriptors
// left) is tried again with a growing pause.
func (p *Port) accept() {
	defer p.wg.Done()
	pause := 5 * time.Millisecond
	for {
		conn, err := p.ln.Accept()
		if err != nil {
			if p.ctx.Err() != nil {
				return
			}
			p.log.warn("accept", "failed to accept peer connection", "error", err)
			select {
			case <-p.ctx.Done():
				return
			case <-time.After(pause):
			}
			pause = min(2*pause, time.Second)
			continue
		}
		pause = 5 * time.Millisecond
		select {
		case p.handshakes <- struct{}{}:
		default:
			p.log.warn("handshakes", "too many concurrent peer handshakes", "limit", maxHandshakes, "remote", conn.RemoteAddr())
			conn.Close()
			continue
		}
		if !p.track(conn) {
			<-p.handshakes
			conn.Close()
			continue
		}
		go p.serve(conn)
	}
}

// serve makes the handshake and hands the connection to who it is for.
func (p *Port) serve(raw net.Conn) {
	defer p.wg.Done()
	began := p.cfg.Clock.Boot()
	raw.SetDeadline(time.Now().Add(handshakeTimeout))
	var h Hello
	conn, err := p.authenticate(raw)
	if err == nil {
		h, err = p.answer(conn)
	} else {
		p.logFailedHandshake(raw, "peer authentication failed", err)
	}
	<-p.handshakes
	if err != nil {
		p.untrack(raw)
		return
	}
	conn.SetDeadline(time.Time{})
	p.noteTransport(h.RaftID, conn)
	switch h.purpose {
	case purposeRaft:
		var c *raftConn
		c = newRaftConn(conn, ProgressTimeout, func() {
			p.raft.ages.remove(&c.age)
			p.untrack(raw)
			if p.cfg.HungUp != nil {
				p.cfg.HungUp(h.RaftID)
			}
		})
		p.raft.ages.add(&c.age, h.RaftID, began, p.cfg.Clock.Boot)
		p.raft.offer(c)
	case purposeRPC:
		serveRPC(conn, p.cfg.Handlers)
		p.untrack(raw)
	}
}

// logFailedHandshake warns with msg, unless the network failed, which says nothing about the dialer.
func (p *Port) logFailedHandshake(conn net.Conn, msg string, err error) {
	if errors.Is(err, io.EOF) || p.ctx.Err() != nil {
		return
	}
	level := slog.LevelWarn
	if interrupted(err) {
		level, msg = slog.LevelInfo, "peer handshake was interrupted"
	}
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	if due, _ := p.log.due(msg + " " + host); due {
		p.log.logger.Log(p.ctx, level, msg, "remote", conn.RemoteAddr(), "error", err)
	}
}

// interrupted reports whether a connection timed out or broke. A net.OpError does not show
// that, because TLS alerts have that type too.
func interrupted(err error) bool {
	_, fromKernel := errors.AsType[syscall.Errno](err)
	return fromKernel || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, io.ErrUnexpectedEOF)
}

// track notes an accepted connection, so that Close can close it; false if there
// are too many or the port is closed. It also counts a goroutine for serve.
func (p *Port) track(conn net.Conn) bool {
	p.mu.Lock()
	full, closed := len(p.accepted) >= maxAccepted, p.closed
	if !full && !closed {
		p.accepted[conn] = nil
		p.wg.Add(1)
	}
	p.mu.Unlock()
	if full {
		p.log.warn("accepted", "too many connections on the peer port", "limit", maxAccepted, "remote", conn.RemoteAddr())
	}
	return !full && !closed
}

// untrack closes an accepted connection and forgets it.
func (p *Port) untrack(conn net.Conn) {
	conn.Close()
	p.mu.Lock()
	delete(p.accepted, conn)
	p.mu.Unlock()
}
