package watch

import (
	"io"
	"net"
	"testing"
	"time"

	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
)

// The proxy's other tests run on a network in memory.
func TestTCPConnectionShowsItsEnd(t *testing.T) {
	socket, err := dialTCP(t.Context(), nettest.Start(t, func(c net.Conn) { io.Copy(io.Discard, c) }))
	testenv.Must(t, err)
	c := &Conn{Stream: socket, socket: socket}
	defer c.Close()
	if !c.Open() {
		t.Fatal("a new connection is not open")
	}
	c.CloseWrite()
	testenv.Poller(time.Minute, time.Millisecond)(t, "the server's close", func() bool { return !c.Open() })
}
