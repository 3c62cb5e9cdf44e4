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
