package socket

import (
	"bytes"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
)

// One read takes all that has arrived, also beyond maxRaw, and the next reports a reset behind it.
func TestResetAfterData(t *testing.T) {
	for _, size := range []int{1, maxRaw - 1, maxRaw, maxRaw + 1} {
		near, far := pair(t, "unix")
		far.stream.(*net.UnixConn).SetWriteBuffer(2 * maxRaw)
		far.Write(noise(size))
		io.WriteString(near, "closing with unread input resets")
		far.Close()
		b := make([]byte, 2*maxRaw)
		n, err := near.Read(b)
		if err != nil || !bytes.Equal(b[:n], noise(size)) {
			t.Fatalf("read %d of %d bytes: %v", n, size, err)
		}
		_, err = near.Read(b)
		if !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("after %d bytes: %v, want a reset", size, err)
		}
	}
}
