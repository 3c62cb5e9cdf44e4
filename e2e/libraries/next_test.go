//go:build libraries

package libraries

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// installNext returns a Next.js project that has the SDK's tarball installed.
func installNext(t *testing.T) string {
	root := t.TempDir()
	// In a copy, because the build empties sdk/node/dist, which other tests use.
	framework.MustRun(t, "../..", "sh", "-ec", `tar -c --exclude node_modules --exclude dist Makefile sdk/node e2e/libraries/next | tar -x -C "$0"`, root)
	framework.MustRun(t, root, "make", "dist-node", "DIST="+root)
	tarballs, _ := filepath.Glob(filepath.Join(root, "*.tgz"))
	if len(tarballs) != 1 {
		t.Fatalf("make dist-node wrote %q", tarballs)
	}
	dir := filepath.Join(root, "e2e/libraries/next")
	framework.MustRun(t, dir, "npm", "ci", "--no-audit", "--no-fund")
	framework.MustRun(t, dir, "npm", "install", "--no-audit", "--no-fund", tarballs[0])
	return dir
}

// The example runs as it is and behind a proxy, in both runtimes of Next.js.
func TestTheEdgeExampleIsANextRoute(t *testing.T) {
	nodeJS, dir := testenv.Program(t, "node"), installNext(t)
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	urlOf := c.EnableHTTP()
	c.StartAll()
	c.Leader()

	// A rate by the hour does not refill while the test runs.
	pairs := []string{`"5/min"`, `"5/h"`, "{ urls:", "{ timeoutMs: 50000, urls:"}
	for i, nd := range c.Nodes {
		pairs = append(pairs, fmt.Sprint("http://127.0.0.1:", 8381+i), urlOf[nd])
	}
	example := strings.NewReplacer(pairs...).Replace(framework.ReadText(t, "../../examples/node/edge.ts"))
	proxied := strings.Replace(example, "PROXIES = 0", "PROXIES = 1", 1)
	routes := map[string]string{"hello": example, "proxied": proxied, "edge": proxied + "export const runtime = \"edge\";\n"}
	for name, code := range routes {
		if err := os.MkdirAll(filepath.Join(dir, "app", name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "app", name, "route.ts"), []byte(code), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	const next, quiet = "node_modules/next/dist/bin/next", "NEXT_TELEMETRY_DISABLED=1"
	address := framework.Addr(framework.ReservePorts(t, 1)[0])
	framework.MustRun(t, dir, "env", quiet, nodeJS, next, "build")
	server := framework.LaunchProgram(t, nodeJS, []string{quiet}, dir, "Next.js", next, "start", "--hostname", "127.0.0.1", "--port", framework.PortOf(address))
	framework.AwaitHTTP(t, "http://"+address+"/absent", 404, "")

	// Request i claims the address 198.51.100.i. If there is a proxy, it appends the real one.
	expect := func(route, appended string, statuses ...int) {
		t.Helper()
		for i, status := range statuses {
			req, _ := http.NewRequest("GET", "http://"+address+"/"+route, nil)
			req.Header.Set("X-Forwarded-For", fmt.Sprint("198.51.100.", i, appended))
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			if res.StatusCode != status || res.Header.Get("RateLimit") == "" {
				t.Fatalf("/%s, request %d: %s %v, want %d\n%s", route, i+1, res.Status, res.Header, status, server.Out.String())
			}
		}
	}
	expect("hello", "", 200, 200, 200, 200, 200, 429)
	expect("proxied", ", 192.0.2.1", 200, 200, 200, 200, 200, 429)
	expect("proxied", ", 192.0.2.2", 200)
	expect("edge", ", 192.0.2.3", 200, 200, 200, 200, 200, 429)
}
