//go:build deploy

package gateways

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
	"limitd/internal/testutil/testcert"
)

// serveApp serves the application of the examples.
func serveApp(t *testing.T, handler http.HandlerFunc) {
	ln, err := net.Listen("tcp", "127.0.0.1:3000")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler}
	go server.Serve(ln)
	t.Cleanup(func() { server.Close() })
}

// post sends a request to Envoy. headers are pairs of names and values.
func post(ctx context.Context, path, body string, headers ...string) (*http.Response, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+envoy.Addr+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	q.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(headers, 2) {
		q.Header.Set(pair[0], pair[1])
	}
	return (&http.Transport{DisableKeepAlives: true, DisableCompression: true}).RoundTrip(q)
}

// keepOpen posts a request that the provider does not finish, and that must be admitted.
func keepOpen(ctx context.Context, t *testing.T, path, body string, headers ...string) {
	go func() {
		res, err := post(ctx, path, body, headers...)
		if ctx.Err() == nil && (err != nil || res.StatusCode != http.StatusOK) {
			t.Errorf("%s: got %v, %v", body, res, err)
		}
	}()
}

// wantStatus posts a request and reads all of its response.
func wantStatus(t *testing.T, want int, path, body string, headers ...string) http.Header {
	t.Helper()
	res, err := post(t.Context(), path, body, headers...)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	if res.StatusCode != want {
		t.Fatalf("%s %s: got %s %.200s, want %d", path, body, res.Status, text, want)
	}
	return res.Header
}

// awaitRemaining waits until a peek finds that many units. A settlement follows its response.
func awaitRemaining(t *testing.T, c *framework.Cluster, want int64, check ...any) {
	t.Helper()
	var got any
	if !framework.Poll(time.Minute, func() bool {
		reply, err := c.Leader().Client.Do(t.Context(), append(append([]any{"RL.CHECK"}, check...), "PEEK")...).Slice()
		got = err
		if err == nil {
			got = reply[2]
		}
		return got == want
	}) {
		t.Fatalf("%v: %v are left, want %d", check, got, want)
	}
}

// completions is a provider whose behaviour the request's body chooses. It counts the requests that hang.
func completions(t *testing.T, hanging *atomic.Int64) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		how, _ := io.ReadAll(r.Body)
		if r.Header.Get("Authorization")+r.Header.Get("Accept-Encoding") != "" {
			t.Errorf("the provider got %v", r.Header)
		}
		hang := func() {
			hanging.Add(1)
			<-r.Context().Done()
		}
		switch string(how) {
		case "error":
			http.Error(w, "overloaded", 529)
		case "silence":
			hang()
		case "plain":
			w.Header().Set("Content-Type", "application/json; charset=utf-8")
			io.WriteString(w, `{"choices": ["`+strings.Repeat("a", 2<<20)+`"], "usage": {"total_tokens": 100}}`)
		default:
			w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
			io.WriteString(w, "data: {\"choices\": [], \"usage\": null}\n\n")
			w.(http.Flusher).Flush()
			if string(how) == "endless" {
				hang()
			}
			io.WriteString(w, "data: {\"choices\": [], \"usage\": {\"total_tokens\": 30}}\n\ndata: [DONE]\n\n")
		}
	}
}

const chatPath = "/v1/chat/completions"

var acme = []string{"Authorization", "Bearer acme-change-me", "X-Tenant", "forged", "X-Request-Id", "same", "Accept-Encoding", "gzip"}

// awaitBill waits until a tenant's total is want, and nothing is held.
func awaitBill(t *testing.T, c *framework.Cluster, want int) {
	t.Helper()
	var rows string
	if !framework.Poll(time.Minute, func() bool {
		rows = fmt.Sprint(c.Leader().Client.Do(t.Context(), "RL.USAGE", "tokens", "tenant=acme", "RULE", "budget").Val())
		return strings.Count(rows, fmt.Sprintf("used %d held 0 ", want)) == 2 // the counter and the total
	}) {
		t.Fatalf("the usage is %s, want %d used", rows, want)
	}
}

// startBehindEnvoy starts three nodes on the gRPC ports of the examples, and applies a policy document.
// settings follows UserSettings, so it must begin with a table.
func startBehindEnvoy(t *testing.T, settings, document string) *framework.Cluster {
	t.Helper()
	return envoy.StartCluster(t, framework.NewCluster(t, 3, envoy.UserSettings+settings), document)
}

// startExtAuthz runs the example for ext_authz, with edits that are written for host:port. It returns Envoy's address.
func startExtAuthz(t *testing.T, config string, edit *strings.Replacer) string {
	config = regexp.MustCompile(`127.0.0.1, port_value: (\d+)`).ReplaceAllString(config, "127.0.0.1:$1")
	config = edit.Replace(config)
	listener := regexp.MustCompile(`127.0.0.1:\d+`).FindString(config)
	config = regexp.MustCompile(`address: 127.0.0.1:(\d+)`).ReplaceAllString(config, "address: 127.0.0.1, port_value: $1")
	// Envoy's user cannot read the test's files.
	if ca := regexp.MustCompile(`(?m)^ *trusted_ca: { (filename: (\S+))`).FindStringSubmatch(config); ca != nil {
		config = strings.Replace(config, ca[1], "inline_string: "+strconv.Quote(framework.ReadText(t, ca[2])), 1)
	}
	envoy.Start(t, config)
	framework.AwaitHTTP(t, "http://"+listener+"/assets/a", 200, "app")
	return listener
}

// requireTLS gives each node a certificate for its own name before it starts, and returns their CA.
func requireTLS(c *framework.Cluster) *testcert.Cert {
	ca := testcert.NewCA(c.Dir, "ca")
	for _, nd := range c.Nodes {
		cert := ca.Issue(nd.ID, time.Now().Add(time.Hour), nd.ID+".limitd.test", "127.0.0.1")
		nd.Args = append(nd.Args, "--tls-cert", cert.CertFile, "--tls-key", cert.KeyFile)
		nd.Client.Options().TLSConfig = ca.Trust()
	}
	return ca
}

// answersInARow reports whether 30 requests get a status. So many use each of a client's nodes and connections.
func answersInARow(t *testing.T, status int, path, body string, headers ...string) bool {
	for range 30 {
		res, err := post(t.Context(), path, body, headers...)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, res.Body)
		res.Body.Close()
		if res.StatusCode != status {
			return false
		}
	}
	return true
}
