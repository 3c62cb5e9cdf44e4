package client

import (
	"context"
	"time"
)

// Conn keeps its connection to a node between commands. After an error, it chooses a node anew. It is for one goroutine at a time.
type Conn struct {
	Client  Client
	session *session
}

// Call is [Client.Call].
func (c *Conn) Call(ctx context.Context, timeout time.Duration, args ...any) (any, error) {
	if c.session == nil {
		err := c.Client.withSession(ctx, func(s *session) error {
			s.kept = true
			c.session = s
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	reply, err := c.session.call(ctx, timeout, args...)
	if err != nil {
		c.Close()
	}
	return reply, err
}

// Close closes the connection, if there is one.
func (c *Conn) Close() {
	if c.session != nil {
		c.session.close()
		c.session = nil
	}
}
