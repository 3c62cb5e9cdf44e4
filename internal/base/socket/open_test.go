package socket

import (
	"net"
	"testing"
	"time"
)

func TestPeerClosedSeesAHangUpBehindUnreadInput(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server := Wrap(accepted)
	defer server.Close()

	client.Write([]byte("ab"))
	if _, err := server.Read(make([]byte, 1)); err != nil || PeerClosed(server) {
		t.Fatalf("an open connection with input is taken for closed; read: %v", err)
	}
	client.Close()
	for deadline := time.Now().Add(time.Minute); !PeerClosed(server); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the hang-up is not seen")
		}
	}
}
