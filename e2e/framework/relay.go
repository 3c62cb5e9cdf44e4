package framework

import (
	"crypto/tls"
	"net"
	"testing"

	"limitd/internal/testutil/nettest"
)

// StartRelay returns the address of a relay to a server, which it reaches with TLS unless secure is nil.
// It calls see with each piece of a client's input before it passes that on, so a test can act at a chosen command.
func StartRelay(t testing.TB, to string, secure *tls.Config, see func(sent string)) string {
	return nettest.Start(t, func(client net.Conn) {
		server, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		if secure != nil {
			server = tls.Client(server, secure)
		}
		nettest.Join(client, server, func(b []byte) ([]byte, bool) {
			see(string(b))
			return b, true
		}, nil)
	})
}
