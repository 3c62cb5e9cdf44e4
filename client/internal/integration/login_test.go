package integration

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"limitd/client"
	"limitd/internal/testutil/testnode"
	"limitd/resp"
)

func TestLoginOverTLS(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	defer web.Close()
	ln := must(net.Listen("tcp", "127.0.0.1:0"))
	users := []resp.User{{Name: "app", Password: sha256.Sum256([]byte("right")), May: resp.MayLimit}}
	server := resp.NewServer(resp.Config{TLS: web.TLS, Users: users}, testnode.New(t, nil).Leader, readyNode{})
	go server.Serve(ln)
	defer server.Close()
	for password, want := range map[string]string{"right": "ok <nil>", "wrong": " limitd: WRONGPASS", "": " limitd: NOAUTH"} {
		c := must(client.New(client.Options{
			Addrs: []string{ln.Addr().String()}, Username: "app", Password: password, DB: 3, Timeout: time.Minute, AttemptTimeout: time.Minute, FallbackTimeout: time.Minute,
			TLS: web.Client().Transport.(*http.Transport).TLSClientConfig,
		}))
		defer c.Close()
		d, err := c.Take(t.Context(), client.Request{Key: "k", Limit: "5/1m", Fallback: client.NewLocalLimit(1, time.Second)})
		if got := fmt.Sprintf("%s %v", d.Reason, err); !strings.HasPrefix(got, want) {
			t.Errorf("password %q: %s", password, got)
		}
	}
}

func TestTLSAgainstAPlaintextPortIsNoOutage(t *testing.T) {
	r := newRig(t, client.Options{})
	r.opts.TLS = &tls.Config{}
	c := must(client.New(r.opts))
	defer c.Close()
	if _, err := c.Take(t.Context(), client.Request{Key: "k", Limit: "1/1h", Fallback: client.AdmitAll}); !strings.Contains(fmt.Sprint(err), "failed: tls: ") {
		t.Errorf("got %v", err)
	}
}

func TestAnHTTPPortIsNoOutage(t *testing.T) {
	r, web := newRig(t, client.Options{}), httptest.NewServer(nil)
	defer web.Close()
	q, o := client.Request{Key: "k", Limit: "1/1h", Fallback: client.AdmitAll}, r.opts
	o.Addrs = []string{web.Listener.Addr().String()}
	for _, o.Password = range []string{"secret", ""} {
		c := must(client.New(o))
		defer c.Close()
		for range 2 {
			if _, err := c.Take(t.Context(), q); !strings.Contains(fmt.Sprint(err), "speaks HTTP") {
				t.Errorf("got %v", err)
			}
		}
	}
}
