package resp

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"
)

// A client that asks for much and reads nothing takes a permit, and leaves it to the
// next while it waits.
func TestNobodyWaitsForAClientThatDoesNotRead(t *testing.T) {
	s, addr := listen(t, Config{WriteTimeout: time.Minute, OutputBuffer: 1 << 20}, newFakeLimiter())
	s.permits = make(chan struct{}, 1)
	docs := len(newSession(t, Config{}).do("COMMAND", "DOCS"))
	ask := bytes.Repeat(commandBytes("COMMAND", "DOCS"), 500)
	for range 3 {
		deaf := dial(t, addr)
		deaf.(*net.TCPConn).SetReadBuffer(4 << 10)
		deaf.Write(ask)
	}
	eventually(t, "they wait to be read", func() bool { return s.buffers.Used() > 3<<20 && len(s.permits) == 0 })
	c := dial(t, addr)
	go c.Write(ask)
	if n, err := io.CopyN(io.Discard, c, int64(500*docs)); err != nil {
		t.Errorf("%d of %d bytes, %v", n, 500*docs, err)
	}
	eventually(t, "no permit is kept", func() bool { return len(s.permits) == 0 })
}

// Work is bounded by permits also when its replies are short.
func TestSlowCommandsTakeTurns(t *testing.T) {
	s := newSession(t, Config{})
	writes := 0
	s.srv.permits = make(chan struct{}, 1)
	s.out = writerFunc(func(b []byte) (int, error) {
		if len(s.srv.permits) > 0 {
			t.Error("it waits for its client while it holds a permit")
		}
		writes++
		return len(b), nil
	})
	s.feed(bytes.Repeat(commandBytes("DBSIZE"), 10*(slowMax+1)))
	if writes != 10 || len(s.srv.permits) > 0 {
		t.Errorf("%d writes, and %d permits are kept", writes, len(s.srv.permits))
	}
}
