package buffers

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// The write timeout bounds the time without progress, and not the time for a whole reply.
func TestOnlyAStalledReaderIsCutOff(t *testing.T) {
	const timeout, parts = time.Second, 8
	for pause, want := range map[time.Duration]int{timeout - time.Millisecond: parts, timeout + time.Millisecond: 0} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			var out Outbox
			out.Init(server, &Budget{Max: 64 << 20}, timeout, 64<<20)
			if _, err := out.Write(make([]byte, parts*writeSize)); err != nil {
				t.Fatal(err)
			}
			read := 0
			for range parts {
				time.Sleep(pause)
				if _, err := io.CopyN(io.Discard, client, writeSize); err == nil {
					read++
				}
			}
			if read != want {
				t.Errorf("with pauses of %v, the client read %d parts, want %d", pause, read, want)
			}
		})
	}
}
