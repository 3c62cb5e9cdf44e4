package workload

import (
	"fmt"
	"io"
	"net"
	"time"
)

// Credentials of the nodes' users. The calls of AsyncUser are asynchronous, and those of
// the user "default" are not.
const (
	AsyncUser = "async"
	Password  = "the password of the fault tests"
)

// login sends AUTH on a new connection, and closes it if that fails. It does not wait for the
// reply, so that calls can still queue up at a node that is paused.
func login(c net.Conn, user string) (net.Conn, error) {
	if _, err := c.Write(appendCommand(nil, "AUTH", user, Password)); err != nil {
		c.Close()
		return nil, err
	}
	return &loggingIn{Conn: c}, nil
}

// loggingIn consumes the reply to AUTH at the first read.
type loggingIn struct {
	net.Conn
	done bool
}

func (c *loggingIn) Read(b []byte) (int, error) {
	if !c.done {
		const ok = "+OK\r\n"
		reply := make([]byte, len(ok))
		if _, err := io.ReadFull(c.Conn, reply); err != nil {
			return 0, err
		}
		if string(reply) != ok {
			return 0, fmt.Errorf("the reply to AUTH begins with %q", reply)
		}
		c.done = true
	}
	return c.Conn.Read(b)
}

// As returns a dialer whose connections log in as user.
func (d Dialer) As(user string) Dialer {
	return func(node string, timeout time.Duration) (net.Conn, error) {
		c, err := d(node, timeout)
		if err != nil {
			return nil, err
		}
		return login(c, user)
	}
}
