package handshake

import (
	"crypto/tls"
	"net"
	"runtime"
)

// clientPlaces bounds the client handshakes that compute at once. With only one, a busy process would
// leave them too little time. Like places, it belongs to no synctest bubble.
var clientPlaces = make(chan struct{}, 8)

// Client is tls.Client with a handshake that takes turns with the others of this function. However many
// there are, only a few are in Go's run queue. No turn covers a wait for the server.
func Client(nc net.Conn, config *tls.Config) (*tls.Conn, error) {
	turns := &clientConn{Conn: nc}
	conn := tls.Client(turns, config)
	beginTurn()
	defer endTurn()
	err := conn.Handshake()
	turns.done = true
	return conn, err
}

func beginTurn() {
	clientPlaces <- struct{}{}
	runtime.Gosched() // Go would otherwise run each holder right after the previous one
}

func endTurn() { <-clientPlaces }

// clientConn gives up its turn while it reads. A handshake's writes fit into the socket's buffer.
type clientConn struct {
	net.Conn
	done bool
}

func (c *clientConn) Read(b []byte) (int, error) {
	if !c.done {
		endTurn()
		defer beginTurn()
	}
	return c.Conn.Read(b)
}
