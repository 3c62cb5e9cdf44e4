package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

func TestListenerOwnsItsAddressUntilClosed(t *testing.T) {
	var n Network
	addr := n.FreeAddr()
	ln, err := n.Listen(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	_, err = n.Listen(t.Context(), addr)
	wantError(t, "a second listener", err, syscall.EADDRINUSE)
	waiting, err := n.Dial(t.Context(), addr, time.Time{})
	if err != nil {
		t.Fatal(err)
	}

	ln.Close()
	_, err = waiting.Read(make([]byte, 1))
	wantError(t, "a connection that was not accepted", err, io.EOF)
	_, err = ln.Accept()
	wantError(t, "accept", err, net.ErrClosed)
	_, err = n.Dial(t.Context(), addr, time.Time{})
	wantError(t, "dial", err, syscall.ECONNREFUSED)
	_, err = n.Listen(t.Context(), addr)
	wantError(t, "a new listener", err, nil)
}

func TestDataArrivesBeforeTheEnd(t *testing.T) {
	client, server := pair(nil, nil)
	sent := bytes.Repeat([]byte("0123456789"), window)
	go func() {
		client.Write(sent)
		client.Close()
	}()
	if got, err := io.ReadAll(server); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("read %d of %d bytes: %v", len(got), len(sent), err)
	}
	_, err := server.Write([]byte("x"))
	wantError(t, "a write to a closed peer", err, syscall.EPIPE)
}

func TestDeadlinesPassInVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := pair(nil, nil)
		begun := time.Now()
		client.SetReadDeadline(begun.Add(time.Hour))
		client.SetWriteDeadline(begun.Add(2 * time.Hour))
		_, err := client.Read(make([]byte, 1))
		wantError(t, "read", err, os.ErrDeadlineExceeded)
		n, err := client.Write(make([]byte, window+1))
		wantError(t, "write", err, os.ErrDeadlineExceeded)
		if took := time.Since(begun); n != window || took != 2*time.Hour {
			t.Errorf("wrote %d bytes in %s", n, took)
		}
	})
}
