package certs_test

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"limitd/internal/base/certs"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testcert"
)

func TestAlsoAccept(t *testing.T) {
	ca, other := testcert.NewCA(t.TempDir(), "ca"), testcert.NewCA(t.TempDir(), "other")
	config, later := ca.Trust(), time.Now().Add(time.Hour)
	config.ServerName = "sni"
	for cert, want := range map[*testcert.Cert]bool{
		ca.Issue("sni", later, "sni"):                          true,
		ca.Issue("own", later, "own"):                          true,
		ca.Issue("third", later, "third"):                      false,
		ca.Issue("expired", time.Now().Add(-time.Hour), "own"): false,
		other.Issue("untrusted", later, "own", "sni"):          false,
	} {
		addr := nettest.Start(t, func(conn net.Conn) {
			_ = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{cert.Certificate}}).Handshake()
		})
		conn, err := tls.Dial("tcp", addr, certs.AlsoAccept(config, "own"))
		if err == nil {
			conn.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: got the error %v", cert.Leaf.Subject, err)
		}
	}
}
