package peer

import (
	"errors"
	"io"
	"net"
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
	} else if !errors.Is(err, io.EOF) && p.ctx.Err() == nil {
		host, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
		p.log.warn("tls "+host, "peer authentication failed", "remote", raw.RemoteAddr(), "error", err)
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
