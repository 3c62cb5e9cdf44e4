package peer

import (
	"io"
	"net"
	"testing"
	"time"

	"limitd/fsm"
)

func TestPromptCallResetsItsConnectionAtTheTimeout(t *testing.T) {
	virtual(t, func(t *testing.T) {
		ended := make(chan struct{}, 16)
		addr := fakePeer(t, func(_ int, conn net.Conn) {
			welcome(conn)
			io.Copy(io.Discard, conn)
			ended <- struct{}{}
		})
		p := startPeers(t, "n1-11111111")
		until(t, "a call to be sent", func() bool {
			_, o := p.CallPromptly(addr, KindForward, []byte("x"), 20*time.Millisecond)
			return o == fsm.Unknown
		})
		until(t, "the connection to end", func() bool { return len(ended) > 0 })
	})
}
