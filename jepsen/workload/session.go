package workload

import (
	"errors"
	"net"

	"limitd/jepsen/history"
)

// Session sends single commands without tags, and does not record them.
type Session struct{ c *conn }

// NewSession uses a connection that its caller closes.
func NewSession(c net.Conn) Session { return Session{newConn(c)} }

// Do sends a command and classifies its outcome. After an info, the session is unusable.
func (s Session) Do(cmd ...string) (any, history.Type, error) {
	reply, err := s.c.do(patience, cmd...)
	if err == nil {
		return reply, history.OK, nil
	}
	if e, ok := errors.AsType[replyError](err); ok && uncharged[e.code()] {
		return nil, history.Fail, err
	}
	return nil, history.Info, err
}
