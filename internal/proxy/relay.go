package proxy

import (
	"io"
	"time"
)

// relay copies bytes between the client and its node, until either closes the connection or the node is
// given up. It is for a subscriber and a backup, and for a cluster that cannot number batches.
func (s *session) relay() error {
	s.p.stats.relayed.Add(1)
	defer s.p.stats.relayed.Add(-1)
	up := s.up
	up.conn.SetDeadline(time.Time{})
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		if _, err := up.conn.Write(s.in.buf); err == nil && !s.p.stopping.Load() {
			io.CopyBuffer(struct{ io.Writer }{up.conn}, struct{ io.Reader }{s.conn}, make([]byte, firstBuffer))
		}
		up.closeWrite() // the node answers what it has, and then closes
	}()
	for {
		if _, err := up.in.Peek(1); err != nil {
			break
		}
		replies, _ := up.in.Peek(up.in.Buffered())
		if _, err := s.out.Write(replies); err != nil {
			break
		}
		up.in.Discard(len(replies))
	}
	s.disconnect()
	s.conn.SetReadDeadline(time.Now())
	<-sent
	return errClosed
}
