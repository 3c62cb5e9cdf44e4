package peer

import (
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testenv"
)

func TestOnlyBadCredentialsAreLoggedAsFailedAuthentication(t *testing.T) {
	partialTLS := []byte{tlsHandshakeRecord, 3, 1, 0, 100, 1}
	for _, c := range []struct {
		name        string
		tls, hangUp bool
		sent        []byte
	}{
		{name: "silence", tls: true},
		{name: "silence within TLS", tls: true, sent: partialTLS},
		{name: "closed within TLS", tls: true, sent: partialTLS, hangUp: true},
		{name: "silence without TLS"},
		{name: "closed within the hello", sent: []byte(peerMagic), hangUp: true},
	} {
		runVirtual(t, c.name, func(t *testing.T) {
			var log testenv.Output
			l := startPeers(t, "n1-00000001", withLog(&log))
			if c.tls {
				l.SetCredentials(credentials(t, peertls.Options{}, peertls.NewSecret()))
			}
			conn, err := dial(t, l.Addr())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.Write(c.sent)
			if c.hangUp {
				conn.Close()
			}
			time.Sleep(2 * handshakeTimeout)
			if got := log.String(); strings.Contains(got, "WARN") || !strings.Contains(got, "peer handshake was interrupted") {
				t.Errorf("logged: %s", got)
			}
			if !c.tls {
				return
			}
			// The line above must not use up this host's one warning a minute.
			d := startPeers(t, "n2-00000002", withTLS(credentials(t, peertls.Options{}, peertls.NewSecret())))
			if _, err := d.dialFor(t.Context(), linkKey{addr: l.Addr()}, purposeRPC, time.Second); !errors.Is(err, peertls.ErrUntrusted) {
				t.Fatal(err)
			}
			synctest.Wait()
			if got := log.String(); !strings.Contains(got, `"peer authentication failed"`) || !strings.Contains(got, "bad certificate") {
				t.Errorf("after a wrong secret: %s", got)
			}
		})
	}
}

func TestAResetIsNotLoggedAsFailedAuthentication(t *testing.T) {
	var log testenv.Output
	l := startPeers(t, "n1-00000001", overTCP, withLog(&log), withTLS(credentials(t, peertls.Options{}, peertls.NewSecret())))
	until(t, "a line in the log", func() bool {
		conn, err := net.Dial("tcp", l.Addr())
		if err != nil {
			t.Fatal(err)
		}
		conn.Write([]byte{tlsHandshakeRecord})
		forgetAtClose(conn)
		conn.Close()
		return strings.Contains(log.String(), "remote=")
	})
	if got := log.String(); strings.Contains(got, "authentication") {
		t.Errorf("logged: %s", got)
	}
}

func TestAnUnexpectedNodeIsAWarningOnlyIfItLasts(t *testing.T) {
	const a, b = "n1-00000001", "n2-00000002"
	none := func(*Config) {}
	for _, c := range []struct {
		name             string
		dialer, listener func(*Config)
	}{
		{"the listener is new", expects("n2-0000000f"), none},
		{"the dialer is new", none, knows(a, "n1-0000000f")},
		{"addresses were exchanged", expects("n3-00000003"), none},
	} {
		runVirtual(t, c.name, func(t *testing.T) {
			var log testenv.Output
			l, d := startPeers(t, b, c.listener, withLog(&log)), startPeers(t, a, c.dialer, withLog(&log))
			for _, step := range []struct {
				after           time.Duration
				infos, warnings int // so far, on both sides
			}{{0, 2, 0}, {refusalEvery / 2, 2, 0}, {refusalEvery / 2, 2, 2}, {time.Hour, 4, 2}} {
				time.Sleep(step.after)
				d.dialFor(t.Context(), linkKey{addr: l.Addr()}, purposeRPC, time.Second)
				if got := log.String(); strings.Count(got, "INFO") != step.infos || strings.Count(got, "WARN") != step.warnings {
					t.Fatalf("%+v:\n%s", step, got)
				}
			}
		})
	}
}
