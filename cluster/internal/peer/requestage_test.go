package peer

import (
	"net"
	"testing"
	"time"
)

// A cut holds a request up, and it arrives when the cut is over. All that is certain of
// it is that it was sent after the answer before it.
func TestRequestIsOnlyYoungerThanTheAnswerBeforeIt(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	boot := int64(10)
	var ages requestAges
	c := newRaftConn(near, time.Minute, func() {})
	ages.add(&c.age, "l", boot, func() int64 { return boot })
	arrives := func() {
		t.Helper()
		go far.Write([]byte{1})
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	answers := func() {
		t.Helper()
		go far.Read(make([]byte, 1))
		if _, err := c.Write([]byte{1}); err != nil {
			t.Fatal(err)
		}
	}
	boot = 30
	arrives()
	if got := ages.sentAfter("l", 31); got != 10 {
		t.Errorf("the first request was sent after %d, want the beginning of the connection, 10", got)
	}
	boot = 40
	answers()
	if got := ages.sentAfter("l", 41); got != 41 {
		t.Errorf("nothing is open, and a request was sent after %d", got)
	}
	boot = 900
	arrives()
	if got := ages.sentAfter("l", 901); got != 40 {
		t.Errorf("the second request was sent after %d, want 40, the first answer", got)
	}
	if got := ages.sentAfter("other", 901); got != 901 {
		t.Errorf("another node's request was sent after %d, want 901: it is not on this connection", got)
	}
	ages.remove(&c.age)
	if got := ages.sentAfter("l", 901); got != 901 {
		t.Errorf("the connection is closed, and a request was sent after %d", got)
	}
}
