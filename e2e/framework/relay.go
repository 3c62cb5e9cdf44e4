package framework

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
)

// StartRelay returns the address of a relay to a server, which it reaches with TLS unless secure is nil.
// It calls see with each piece of a client's input before it passes that on, so a test can act at a chosen command.
func StartRelay(t testing.TB, to string, secure *tls.Config, see func(sent string)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	relay := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		if secure != nil {
			server = tls.Client(server, secure)
		}
		defer server.Close()
		go io.Copy(client, server)
		io.Copy(server, io.TeeReader(client, observer(see)))
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go relay(client)
		}
	}()
	return listener.Addr().String()
}

type observer func(string)

func (see observer) Write(p []byte) (int, error) {
	see(string(p))
	return len(p), nil
}
