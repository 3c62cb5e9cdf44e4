package peer

import (
	"crypto/tls"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testcert"
)

func credentials(t *testing.T, o peertls.Options, secrets ...string) *peertls.Credentials {
	t.Helper()
	if len(secrets) > 0 {
		o.SecretFile = filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(o.SecretFile, []byte(strings.Join(secrets, "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, err := peertls.Load(o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func withTLS(c *peertls.Credentials) func(*Config) { return func(cfg *Config) { cfg.TLS = c } }

func echoRaft(t *testing.T, p *Port) {
	go func() {
		for {
			conn, err := p.raft.Accept()
			if err != nil {
				return
			}
			go io.Copy(conn, conn)
		}
	}()
	until(t, "Raft accepts", p.raft.ready)
}

// The dialers here trust any listener, so only the listener's checks can stop them.
func TestTLSListenerRefusesBadCredentials(t *testing.T) {
	virtual(t, func(t *testing.T) {
		dir, soon, secret := t.TempDir(), time.Now().Add(time.Hour), peertls.NewSecret()
		ca := testcert.NewCA(dir, "ca")
		var hellos atomic.Int32
		p := startPeers(t, "n1-00000001", withCluster(1), withTLS(credentials(t, peertls.Options{CA: ca.CertFile}, secret)), func(c *Config) {
			c.Insecure, c.Hello = true, func(Hello) { hellos.Add(1) }
		})
		echoRaft(t, p)
		derived := func(s string) []tls.Certificate { return credentials(t, peertls.Options{}, s).Config("").Certificates }
		borrowed := derived(peertls.NewSecret())
		borrowed[0].Certificate = append(borrowed[0].Certificate, derived(secret)[0].Certificate...)
		for name, certs := range map[string][]tls.Certificate{
			"good secret":                      derived(secret),
			"good certificate":                 {ca.Issue("good", soon).Certificate},
			"plaintext":                        nil,
			"no certificate":                   nil,
			"wrong secret":                     derived(peertls.NewSecret()),
			"a member's chain without its key": borrowed,
			"wrong CA":                         {testcert.NewCA(dir, "other").Issue("foreign", soon).Certificate},
			"expired":                          {ca.Issue("old", time.Now().Add(-time.Hour)).Certificate},
		} {
			for _, purpose := range []uint8{purposeRaft, purposeRPC} {
				conn, err := dial(t, p.Addr())
				if err != nil {
					t.Fatal(err)
				}
				if name != "plaintext" {
					conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, Certificates: certs})
				}
				conn.Write(appendHello(nil, Hello{version: peerVersion, purpose: purpose, RaftID: "n2-00000002"}))
				a, err := readAnswer(conn)
				conn.Close()
				good := strings.HasPrefix(name, "good")
				if heard := hellos.Swap(0) > 0; heard != good || (err == nil && a.code == handshakeOK) != good || (a.of != Identity{}) != good {
					t.Errorf("%s: hello delivered %v, answer %+v, %v", name, heard, a, err)
				}
			}
		}
	})
}

func TestTLSDialerRefusesBadListeners(t *testing.T) {
	virtual(t, func(t *testing.T) {
		ca := testcert.NewCA(t.TempDir(), "ca")
		cert := ca.Issue("a", time.Now().Add(time.Hour), "a.test")
		named := credentials(t, peertls.Options{CA: ca.CertFile, Cert: cert.CertFile, Key: cert.KeyFile})
		lax := peertls.Options{AllowPlaintext: true}
		for name, c := range map[string]struct {
			dialer, listener *peertls.Credentials
			want             error
		}{
			"no TLS":                          {named, nil, ErrNoTLS},
			"another host":                    {named, named, peertls.ErrUntrusted},
			"wrong secret, plaintext allowed": {credentials(t, lax, peertls.NewSecret()), credentials(t, lax, peertls.NewSecret()), peertls.ErrUntrusted},
		} {
			l := startPeers(t, "n2-00000002", withTLS(c.listener))
			if _, err := startPeers(t, "n1-00000001", withTLS(c.dialer)).dialFor(t.Context(), linkKey{addr: l.Addr()}, purposeRPC, time.Minute); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		}
	})
}

func TestTLSChangesLoseNoRequestAndCutOffOldPeers(t *testing.T) {
	virtual(t, func(t *testing.T) {
		start := func(id string, c *peertls.Credentials) *Port {
			return startPeers(t, id, withHandler(KindForward, echo), withTLS(c))
		}
		reaches := func(from, to *Port) bool {
			_, o := from.Call(to.Addr(), KindForward, []byte("x"), time.Minute)
			return o == fsm.Applied
		}
		a, b := start("n1-00000001", nil), start("n2-00000002", nil)
		echoRaft(t, b)
		stream, err := a.raft.Dial(raft.ServerAddress(b.Addr()), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Close()
		change := func(c *peertls.Credentials, order ...*Port) {
			t.Helper()
			for _, p := range order {
				p.SetCredentials(c)
				stream.Write([]byte("x"))
				if _, err := stream.Read(make([]byte, 1)); err != nil || !reaches(b, a) || !reaches(a, b) {
					t.Fatalf("lost a request after changing %s (Raft: %v)", p.cfg.RaftID, err)
				}
			}
		}
		var none peertls.Options
		first, second := peertls.NewSecret(), peertls.NewSecret()
		for _, c := range []struct{ old, both, next *peertls.Credentials }{
			{nil, credentials(t, peertls.Options{AllowPlaintext: true}, first), credentials(t, none, first)},
			{credentials(t, none, first), credentials(t, none, first, second), credentials(t, none, second)},
		} {
			change(c.both, a, b)
			left := start("n3-00000003", c.old)
			if !reaches(left, b) {
				t.Fatal("the old credentials stopped working early")
			}
			change(c.next, b, a)
			if reaches(left, b) {
				t.Fatal("a connection with the old credentials stayed open")
			}
		}
	})
}
