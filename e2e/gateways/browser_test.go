//go:build deploy

package gateways

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
	"limitd/internal/testutil/testenv"
)

// A preflight carries no API key, and each new URL needs its own.
const (
	browserPolicy = `[policy.web]
exempt = [{ path = "/assets/*" }]
request_headers = { key = "X-Api-Key" }
rule = [{ name = "key", by = "key", limits = "log:2/1h" }]`
	browserPage = `<script type="module">
const lines = [];
for (const [name, addr] of [%s]) {
  for (const n of [1, 2, 3]) {
    const headers = { "X-Api-Key": name, "Content-Type": "application/json" };
    const said = await fetch("http://" + addr + "/orders/" + n, { method: "PUT", headers, body: "{}" })
      .then((res) => res.status + (res.headers.get("Retry-After") > 0 ? " with Retry-After" : ""), String);
    lines.push(name + ": " + said + "\n");
  }
}
fetch("/report", { method: "POST", body: lines.join("") });
</script>`
)

func TestDeployGatewaysInABrowser(t *testing.T) { envoy.InOwnNetwork(t, testGatewaysInABrowser) }

func testGatewaysInABrowser(t *testing.T) {
	chromium, c := testenv.Program(t, "chromium"), framework.NewCluster(t, 1, gatewaySettings)
	nd, mux, report := c.Nodes[0], http.NewServeMux(), make(chan string, 1)
	node := strings.TrimPrefix(c.EnableHTTP()[nd], "http://")
	nd.Client.Options().Password = "admin"
	c.StartAll()
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return nd.Client.Do(t.Context(), "RL.POLICY", "SET", browserPolicy).Err() == nil })
	site := httptest.NewServer(mux)
	defer site.Close()
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			t.Errorf("a preflight reached the application")
		}
		if r.Header.Get("Origin") == site.URL { // a browser refuses two copies
			w.Header().Set("Access-Control-Allow-Origin", site.URL)
		}
		io.WriteString(w, "app")
	}))
	defer app.Close()

	edits := []string{
		":3000", ":" + framework.PortOf(app.URL), "https://www.example.com", site.URL, "limitd.default.svc.cluster.local:8380", node,
		"# allowed_headers", "allowed_headers", "127.0.0.1:8381", node, "127.0.0.1:8382", node, "127.0.0.1:8383", node,
	}
	var list, want string
	for _, name := range []string{"nginx", "ingress", "caddy", "traefik", "envoy"} {
		g := startGateway(t, name, net.IP{127, 0, 0, 1}, edits...)
		list += fmt.Sprintf("[%q, %q],", name, g.addr)
		want += fmt.Sprintf("%[1]s: 200\n%[1]s: 200\n%[1]s: 429 with Retry-After\n", name)
		const other = "https://other.example"
		res, _ := g.send("OPTIONS /", "Origin: "+other, "Access-Control-Request-Method: PUT")
		allowed := res.Header.Get("Access-Control-Allow-Origin")
		if res.StatusCode >= 300 || allowed == other || allowed == "*" {
			t.Errorf("%s: another site's preflight got %s %v", name, res.Status, res.Header)
		}
		res, _ = g.send("GET /", "Origin: "+site.URL, "Access-Control-Request-Method: PUT")
		if res.StatusCode != http.StatusBadRequest || res.Header.Get("Access-Control-Allow-Origin") != site.URL {
			t.Errorf("%s: a request without a key got %s %v", name, res.Status, res.Header)
		}
	}
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, browserPage, list) })
	mux.HandleFunc("POST /report", func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		report <- string(body)
	})
	dir := t.TempDir()
	framework.LaunchProgram(t, chromium, []string{"HOME=" + dir}, dir, "chromium", "--headless", "--no-sandbox", "--single-process", "--no-zygote", "--disable-gpu", "--no-proxy-server",
		"--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--user-data-dir="+dir, site.URL)
	select {
	case got := <-report:
		if got != want {
			t.Errorf("the page saw:\n%s\nwant:\n%s", got, want)
		}
	case <-time.After(2 * time.Minute):
		t.Error("the page did not report")
	}
}
