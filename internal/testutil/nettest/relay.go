package nettest

import (
	"bytes"
	"cmp"
	"io"
	"net"
	"sync/atomic"
)

// A Filter sees each read from one end of a relay, and may block. It returns the bytes to pass on,
// or false to break the connection. A nil Filter passes everything.
type Filter func(b []byte) (pass []byte, ok bool)

// Relay is [Join] with a new connection to a server. If that cannot be made, it returns at once.
func Relay(client net.Conn, to string, requests, replies Filter) {
	if server, err := net.Dial("tcp", to); err == nil {
		Join(client, server, requests, replies)
	}
}

// Join copies in both directions until the replies end or the connection breaks, and closes both ends.
func Join(client, server net.Conn, requests, replies Filter) {
	defer client.Close()
	defer server.Close()
	go func() {
		err := pump(server, client, requests)
		if half, ok := server.(interface{ CloseWrite() error }); ok && err == io.EOF {
			half.CloseWrite()
		} else {
			server.Close()
		}
	}()
	pump(client, server, replies)
}

func pump(to, from net.Conn, filter Filter) error {
	for buffer := make([]byte, 64<<10); ; {
		n, err := from.Read(buffer)
		pass, ok := buffer[:n], true
		if filter != nil && n > 0 {
			pass, ok = filter(pass)
		}
		if !ok {
			return net.ErrClosed
		}
		if _, failed := to.Write(pass); failed != nil || err != nil {
			return cmp.Or(failed, err)
		}
	}
}

// Lossy is a relay that breaks a connection in place of one reply, when the server has run the command.
type Lossy struct {
	To, Mark string
	Armed    atomic.Bool // the next request that contains Mark resets this, and loses its reply
}

// Relay handles one connection.
func (l *Lossy) Relay(client net.Conn) {
	var marked atomic.Bool
	Relay(client, l.To, func(b []byte) ([]byte, bool) {
		if bytes.Contains(b, []byte(l.Mark)) && l.Armed.Swap(false) {
			marked.Store(true)
		}
		return b, true
	}, func(b []byte) ([]byte, bool) { return b, !marked.Load() })
}
