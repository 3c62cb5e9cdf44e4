package handshake

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

func TestSilentServerHoldsUpNoOtherClient(t *testing.T) {
	ca := testcert.NewCA(t.TempDir(), "ca")
	files := ca.Issue("node", time.Now().Add(time.Hour), "node")
	cert, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	testenv.Must(t, err)
	trust := ca.Trust()
	trust.ServerName = "node"
	for range cap(clientPlaces) - 1 {
		beginTurn()
		defer endTurn()
	}
	results := make(chan error, 2)
	connect := func() net.Conn {
		client, server := net.Pipe()
		t.Cleanup(func() { server.Close() })
		server.SetDeadline(time.Now().Add(time.Minute))
		go func() {
			_, err := Client(client, trust)
			results <- err
		}()
		return server
	}
	silent := connect()
	_, err = silent.Read(make([]byte, 1<<16))
	testenv.Must(t, err)

	config := &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true}
	testenv.Must(t, tls.Server(connect(), config).Handshake())
	testenv.Must(t, <-results)
	silent.Close()
	if err := <-results; err == nil || len(clientPlaces) == cap(clientPlaces) {
		t.Errorf("the failed handshake returned %v, and %d turns are kept", err, len(clientPlaces))
	}
}
