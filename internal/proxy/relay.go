package proxy

import (
	"io"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
)

// tie gives the session a connection for good, and then returns errRelay.
func (s *session) tie(to watch.Peer, deadline time.Time) error {
	if to.Status.Linked() || !s.own.reuse(to.Node) {
		if err := s.attach(to, link.Tie, deadline); err != nil {
			return err
		}
	}
	return errRelay
}

// relay copies bytes between the client and its node, until either closes the connection or the node is
// given up. It is for a subscriber and a backup, and for nodes of a release without RL.BATCH.
func (s *session) relay() error {
	s.p.stats.relayed.Add(1)
	defer s.p.stats.relayed.Add(-1)
	up := s.own.Conn
	up.Stream.SetDeadline(time.Time{})
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if _, err := up.Stream.Write(s.in.buf); err == nil && !s.p.stopping.Load() {
			pass(up.Stream, s.conn)
		}
		up.CloseWrite() // the node answers what it has, and then closes
	}()
	pass(&s.out, up.In)
	s.own.discard()
	s.conn.SetReadDeadline(time.Now())
	<-sent
	return errClosed
}

// pass copies until an error or the end of the input. It hides the methods with which io.Copy would
// choose another buffer, because a subscriber keeps it for as long as it is connected.
func pass(to io.Writer, from io.Reader) {
	io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 4<<10))
}
