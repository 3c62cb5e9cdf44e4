package farlink

import (
	"net"
	"time"
)

// Delay returns a connection whose bytes take half of the round trip to and from conn.
func Delay(conn net.Conn, roundTrip time.Duration) net.Conn {
	near, far := net.Pipe()
	go carry(conn, far, roundTrip/2)
	go carry(far, conn, roundTrip/2)
	return delayed{near, conn}
}

type delayed struct {
	net.Conn
	real net.Conn
}

func (d delayed) LocalAddr() net.Addr  { return d.real.LocalAddr() }
func (d delayed) RemoteAddr() net.Addr { return d.real.RemoteAddr() }
