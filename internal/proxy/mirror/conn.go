package mirror

import (
	"bufio"
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"limitd/internal/base/switches"
	"limitd/internal/proxy/mirror/board"
)

// conn is a connection to a store. A goroutine reads it all the time, and so notices at once when the store closes it.
type conn struct {
	m       *Mirror
	store   switches.Store
	socket  net.Conn
	timeout time.Duration // of each exchange
	replies chan *reply   // closed with the connection
	open    context.Context
	close   context.CancelFunc
}

// loginError is a store's refusal of a client's login.
type loginError string

func (e loginError) Error() string { return string(e) }

// connect opens a connection that has a login, and that ends with ctx.
func (m *Mirror) connect(ctx context.Context, store switches.Store, l login, timeout time.Duration) (*conn, error) {
	dial := m.cfg.DialRedis
	if store == switches.Limitd {
		dial = m.cfg.Limitd.Dial
	} else if err := m.control.checkError(); errors.Is(err, board.ErrUnsupported) {
		return nil, err
	}
	socket, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &conn{m: m, store: store, socket: socket, timeout: timeout, replies: make(chan *reply, batchCommands)}
	c.open, c.close = context.WithCancel(ctx)
	context.AfterFunc(c.open, func() { socket.Close() })
	go c.read()
	replies, err := c.exchange(l.commands())
	if i := slices.IndexFunc(replies, (*reply).failed); i >= 0 {
		err = loginError(replies[i].err)
	}
	if err == nil {
		_, err = c.exchange(l.names.commands()) // a store may refuse these
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func (c *conn) isOpen() bool { return c != nil && c.open.Err() == nil }

func (c *conn) read() {
	defer close(c.replies)
	defer c.close()
	for in := bufio.NewReader(c.socket); ; {
		r, err := readReply(in)
		if err != nil {
			return
		}
		select {
		case c.replies <- r:
		case <-c.open.Done():
			return
		}
	}
}

var errNoReply = errors.New("the connection has ended without a reply")

// exchange sends commands once, and returns their replies. With an error, it returns those that have arrived.
func (c *conn) exchange(commands []*command) ([]*reply, error) {
	defer time.AfterFunc(c.timeout, c.close).Stop()
	replies := make([]*reply, 0, len(commands))
	for part := range slices.Chunk(commands, cap(c.replies)) {
		var request []byte
		for _, cmd := range part {
			request = append(request, cmd.raw...)
		}
		sent := time.Now()
		c.socket.Write(request) // if that fails, so does the reader, after it has passed on the store's reason
		for range part {
			r := <-c.replies
			if r == nil || r.hasError("INDOUBT") {
				c.m.gate.doubt()
			}
			if r == nil {
				return replies, errNoReply
			}
			r.Seconds = time.Since(sent).Seconds()
			replies = append(replies, r)
		}
	}
	return replies, nil
}

// loadScripts gives the store the scripts that it may lack for some commands. No MULTI may be open.
func (c *conn) loadScripts(commands []*command) {
	loads := c.m.scripts.missing(c.store, commands)
	if len(loads) == 0 {
		return
	}
	replies, _ := c.exchange(loads) // the commands themselves will fail
	for i, r := range replies {
		c.m.scripts.note(c.store, loads[i], r)
	}
}
