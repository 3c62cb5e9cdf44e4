package peer

import (
	"errors"
	"syscall"
	"time"
)

// Connected reports whether raftID has a Raft connection to this node.
func (p *Port) Connected(raftID string) bool {
	return p.raft.ages.any(raftID, func(*requestAge) bool { return true })
}

// FirstRequest reports whether an unanswered Raft request from raftID is the first on its
// connection. Such a request was composed before the dial, which can take seconds.
func (p *Port) FirstRequest(raftID string) bool {
	return p.raft.ages.any(raftID, func(a *requestAge) bool { return a.open.Load() && !a.used.Load() })
}

// Refuses reports whether a connection to addr is actively refused. It sends no data, so
// the result does not depend on TLS.
func (p *Port) Refuses(addr string, timeout time.Duration) bool {
	conn, err := p.cfg.Network.Dial(p.ctx, addr, time.Now().Add(timeout))
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// Ping reports whether the member at addr answers within timeout.
func (p *Port) Ping(addr string, timeout time.Duration) bool {
	_, err := ask(p.linkTo(linkKey{addr: addr, prompt: true, ping: true}), KindPing, timeout)
	return err == nil
}

// AnswerPing is the handler of KindPing.
func AnswerPing(_ []byte, _ time.Duration, reply func([]byte)) { reply([]byte{}) }

// Abandon ends all calls to addr at once. Those that were sent are Unknown, and those that
// wait for a dial are Refused. Later calls connect again.
func (p *Port) Abandon(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for to, l := range p.links {
		if to.addr == addr {
			l.mu.Lock()
			l.disconnect()
			l.refuseQueued()
			l.mu.Unlock()
		}
	}
}
