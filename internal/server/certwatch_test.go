package server

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/base/peertls"
	"limitd/internal/config"
	"limitd/internal/service"
	"limitd/internal/service/metrics"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

const (
	noticed  = 11 * time.Second // docs/security.md promises 10 s
	lifetime = 30 * 24 * time.Hour
	reloaded = "reloaded certificates"
	refused  = "cannot load the changed certificate files"
)

// watched is a server whose settings are reloaded, in virtual time.
type watched struct {
	*testing.T
	*server
	ca      *testcert.Cert
	dir     string
	onDisk  config.Config // what SIGHUP reads
	output  testenv.Output
	hangups chan os.Signal
}

func newWatched(t *testing.T, s *server) *watched {
	w := &watched{T: t, server: s, dir: t.TempDir(), onDisk: config.Default(), hangups: make(chan os.Signal)}
	w.ca = testcert.NewCA(w.dir, "ca")
	return w
}

// watchClientTLS runs a test on a server without a node, whose certificate is node.crt.
func watchClientTLS(t *testing.T, run func(*watched)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // see simulate
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t, newServer(nil))
		w.log = slog.New(slog.NewTextHandler(&w.output, nil))
		w.svc = &service.Service{Metrics: new(metrics.Registry)}
		cert := w.ca.Issue("node", time.Now().Add(lifetime))
		w.onDisk.TLS = config.TLS{Cert: cert.CertFile, Key: cert.KeyFile, ClientCA: w.ca.CertFile}
		run(w)
	})
}

func (w *watched) watch(self config.Node) {
	w.Helper()
	o := Options{Config: w.onDisk, Node: self, Level: new(slog.LevelVar)}
	o.Reload = func() (config.Resolved, error) { return config.Resolved{Config: w.onDisk, Self: self}, nil }
	w.check(w.openSettings(o))
	credentials, err := w.openPeerTLS(o)
	w.check(err)
	if credentials != nil {
		w.node.SetTLS(credentials)
	}
	go w.reloadOn(w.hangups, w.Context().Done(), o)
}

func (w *watched) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *watched) read(file string) string {
	text, err := os.ReadFile(file)
	w.check(err)
	return string(text)
}

func (w *watched) write(file, text string) { w.check(os.WriteFile(file, []byte(text), 0o600)) }

func (w *watched) hangUp() {
	w.hangups <- syscall.SIGHUP
	synctest.Wait()
}

// served returns the settings of a new client connection.
func (w *watched) served() *tls.Config {
	c, err := w.tls.Config().GetConfigForClient(nil)
	w.check(err)
	return c
}

func (w *watched) expectServed(want *testcert.Cert) {
	w.Helper()
	if got := w.served().Certificates[0].Leaf; !got.Equal(want.Leaf) {
		w.Errorf("serving serial number %v, want %v", got.SerialNumber, want.Leaf.SerialNumber)
	}
}

func (w *watched) expectLogged(text string, want int) {
	w.Helper()
	if got := strings.Count(w.output.String(), text); got != want {
		w.Errorf("%q was logged %d times, want %d:\n%s", text, got, want, w.output.String())
	}
}

func (w *watched) expectFailed(want bool) {
	w.Helper()
	if got := w.svc.Metrics.ReloadFailed.Load(); got != want {
		w.Errorf("limitd_reload_failed is %v, want %v", got, want)
	}
}

// Kubernetes links each file through ..data, and replaces that link.
func TestCertificateIsReloadedThroughASwappedLink(t *testing.T) {
	watchClientTLS(t, func(w *watched) {
		data := filepath.Join(w.dir, "..data")
		publish := func() (ca, cert *testcert.Cert) {
			dir := w.TempDir()
			ca = testcert.NewCA(dir, "ca")
			cert = ca.Issue("node", time.Now().Add(lifetime))
			w.check(os.Symlink(dir, data+"_tmp"))
			w.check(os.Rename(data+"_tmp", data))
			return ca, cert
		}
		publish()
		for _, file := range []string{w.onDisk.TLS.Cert, w.onDisk.TLS.Key, w.onDisk.TLS.ClientCA} {
			w.check(os.Remove(file))
			w.check(os.Symlink(filepath.Join("..data", filepath.Base(file)), file))
		}
		w.watch(config.Node{})
		time.Sleep(time.Minute)
		w.expectLogged(reloaded, 0)

		ca, cert := publish()
		time.Sleep(noticed)
		w.expectServed(cert)
		if !w.served().ClientCAs.Equal(ca.Trust().RootCAs) {
			w.Error("the client CA was not reloaded")
		}
		time.Sleep(time.Minute)
		w.expectLogged(reloaded, 1)
	})
}

func TestBrokenFilesKeepTheCertificateAndAreLoggedOnce(t *testing.T) {
	watchClientTLS(t, func(w *watched) {
		old := w.ca.Issue("node", time.Now().Add(lifetime))
		w.watch(config.Node{})
		next := w.ca.Issue("next", time.Now().Add(lifetime))
		oldText, text := w.read(old.CertFile), w.read(next.CertFile)
		for i, spoil := range []func(){
			func() { w.check(os.Remove(old.CertFile)) },
			func() { w.write(old.CertFile, "") },
			func() { w.write(old.CertFile, text[:len(text)/2]) },
			func() { w.write(old.CertFile, text) }, // with the old key
		} {
			spoil()
			time.Sleep(10 * time.Minute)
			w.expectServed(old)
			w.expectLogged(refused, i+1)
			w.expectFailed(true)
		}
		w.write(old.CertFile, oldText)
		time.Sleep(noticed)
		w.expectFailed(false)

		w.write(old.CertFile, text)
		w.write(old.KeyFile, w.read(next.KeyFile))
		time.Sleep(noticed)
		w.expectServed(next)
	})
}

// A bundle that ends between two certificates is valid PEM.
func TestFileThatIsStillGrowingIsNotLoaded(t *testing.T) {
	watchClientTLS(t, func(w *watched) {
		w.watch(config.Node{})
		bundle := ""
		for i := range 10 {
			bundle += w.read(testcert.NewCA(w.dir, fmt.Sprint("ca", i)).CertFile)
			w.write(w.ca.CertFile, bundle)
			time.Sleep(3 * time.Second)
		}
		w.expectLogged(reloaded, 0)
		time.Sleep(noticed)
		w.expectLogged(reloaded, 1)
	})
}

func TestCertificateFromTheFutureIsLoadedOnceItIsValid(t *testing.T) {
	var early *testcert.Cert
	synctest.Test(t, func(*testing.T) { // each bubble starts at the same time
		time.Sleep(49 * time.Hour) // testcert dates certificates back by 48 hours
		early = testcert.NewCA(t.TempDir(), "ca").Issue("node", time.Now().Add(lifetime))
	})
	watchClientTLS(t, func(w *watched) {
		w.watch(config.Node{})
		w.write(w.onDisk.TLS.Cert, w.read(early.CertFile))
		w.write(w.onDisk.TLS.Key, w.read(early.KeyFile))
		time.Sleep(time.Hour + noticed)
		w.expectLogged(refused, 1)
		w.expectServed(early)
		w.expectFailed(false)
	})
}

func TestExpiryIsLoggedDaily(t *testing.T) {
	testenv.Large(t)
	const day, soon, expired = 24 * time.Hour, "certificate expires soon", "certificate has expired"
	watchClientTLS(t, func(w *watched) {
		w.onDisk.TLS.ClientCA = ""
		w.ca.Issue("node", time.Now().Add(36*time.Hour))
		w.watch(config.Node{})
		w.expectLogged(soon, 1)
		time.Sleep(day + noticed)
		w.expectLogged(soon, 2)
		w.expectLogged(expired, 0)
		time.Sleep(day / 2)
		w.expectLogged(expired, 1)

		w.ca.Issue("node", time.Now().Add(14*day+time.Hour))
		time.Sleep(time.Hour - noticed)
		w.expectLogged(soon, 2)
		time.Sleep(2 * noticed)
		w.expectLogged(soon, 3)
		w.expectLogged(expired, 1)
	})
}

// watchNode runs a test on a cluster of one.
func watchNode(t *testing.T, run func(w *watched, self config.Node)) {
	simulateCluster(t, 1, func(sc *scenario) {
		n := sc.nodes[0]
		w := newWatched(sc.T, n.server)
		// The node keeps its own logger.
		w.server = &server{log: slog.New(slog.NewTextHandler(&w.output, nil)), node: w.node, svc: w.svc, resp: w.resp}
		run(w, config.Node{ID: n.ID, RESP: n.Resp, Peer: n.Peer})
	})
}

func TestRenewalAppliesNoOtherSetting(t *testing.T) {
	watchNode(t, func(w *watched, self config.Node) {
		first := w.ca.Issue("first", time.Now().Add(lifetime))
		w.onDisk.TLS = config.TLS{Cert: first.CertFile, Key: first.KeyFile}
		w.watch(self)

		w.onDisk.RequirePass = "half-edited"
		w.onDisk.TLS.Cert = filepath.Join(w.dir, "half-edited")
		w.hangUp()
		w.expectLogged("reload failed", 1)
		first = w.ca.Issue("first", time.Now().Add(lifetime))
		time.Sleep(noticed)
		w.expectServed(first)
		w.expectFailed(true)
		if !w.svc.Users.Open() {
			w.Error("the renewal applied a password")
		}

		// After SIGHUP, the files that it names are watched.
		second := w.ca.Issue("second", time.Now().Add(lifetime))
		w.onDisk.TLS = config.TLS{Cert: second.CertFile, Key: second.KeyFile}
		w.hangUp()
		w.expectFailed(false)
		time.Sleep(noticed)
		w.expectLogged(reloaded, 1)
		second = w.ca.Issue("second", time.Now().Add(lifetime))
		time.Sleep(noticed)
		w.expectServed(second)
	})
}

func TestPeerCertificateIsReloadedButNotTheSecret(t *testing.T) {
	watchNode(t, func(w *watched, self config.Node) {
		host, _, _ := strings.Cut(self.Peer, ":")
		issue := func(valid time.Duration) *testcert.Cert { return w.ca.Issue("peer", time.Now().Add(valid), host) }
		expectExpiry := func(want *testcert.Cert) {
			w.Helper()
			if got := w.node.Status().PeerCertExpiry; !got.Equal(want.Leaf.NotAfter) {
				w.Errorf("the peer certificate expires at %v, want %v", got, want.Leaf.NotAfter)
			}
		}
		cert, secret := issue(time.Hour), filepath.Join(w.dir, "secret")
		w.write(secret, peertls.NewSecret())
		w.onDisk.Peers = config.Peers{SecretFile: secret, CA: w.ca.CertFile, Cert: cert.CertFile, Key: cert.KeyFile}
		w.watch(self)
		time.Sleep(noticed)
		w.expectLogged(`certificate expires soon" use=peer`, 1)

		cert = issue(2 * time.Hour)
		time.Sleep(noticed)
		expectExpiry(cert)

		w.write(secret, peertls.NewSecret()[:40]) // a truncated secret is a valid one
		time.Sleep(noticed)
		w.expectLogged(reloaded, 1)
		w.expectLogged(refused, 0)
		next := issue(3 * time.Hour)
		time.Sleep(noticed)
		w.expectLogged("send SIGHUP", 1)
		expectExpiry(cert)
		w.hangUp()
		expectExpiry(next)
		w.expectFailed(false)
	})
}
