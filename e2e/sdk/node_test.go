//go:build sdk

package sdk

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/e2e/framework/sdktest"
	"limitd/internal/testutil/testcert"
)

func TestSDKNode(t *testing.T) {
	t.Parallel()
	nodeJS := framework.NeedNodeJS(t, "sdk/node")
	dir := sdktest.InstallTarball(t)
	for middleware, transport := range map[string]string{"express": "addrs", "hono": "urls", "fetch": "addrs"} {
		t.Run(middleware+"-"+transport, func(t *testing.T) {
			t.Parallel()
			runScenarios(t, dir, nodeJS, "dist/driver.js", middleware, transport)
		})
	}
	t.Run("unit", func(t *testing.T) { // before the others, because it keeps a processor busy
		framework.MustRun(t, dir, "node", "--no-warnings", "dist/client.test.js")
	})
	t.Run("live", func(t *testing.T) {
		t.Parallel()
		sdktest.RunNodeLive(t, dir, framework.Binary)
	})
	for _, name := range []string{"applications", "reports"} { // they start their own nodes
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			framework.MustRun(t, dir, "env", "LIMITD_BIN="+framework.Binary, "node", "dist/"+name+".test.js")
		})
	}
	t.Run("refusals", func(t *testing.T) {
		t.Parallel()
		checkout, _ := filepath.Abs("../..")
		framework.MustRun(t, dir, "env", "LIMITD_BIN="+framework.Binary, "CHECKOUT="+checkout, "node", "dist/refusals.test.js")
	})
	t.Run("provider", func(t *testing.T) {
		t.Parallel()
		testWorkersShareAProvider(t, dir)
	})
	t.Run("tls", func(t *testing.T) {
		t.Parallel()
		testNodeTLS(t, dir)
	})
	t.Run("examples", func(t *testing.T) {
		t.Parallel()
		testNodeExamples(t, nodeJS, dir)
	})
}

func testNodeTLS(t *testing.T, dir string) {
	files, ports := t.TempDir(), framework.ReservePorts(t, 3)
	ca := testcert.NewCA(files, "ca")
	ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	ca.Issue("app", time.Now().Add(time.Hour))
	sdktest.WriteFile(t, files, "passwords", "first\n")
	p := framework.LaunchProgram(t, framework.Binary, nil, files, "n1", "serve", "--node", "n1", "--listen", framework.Addr(ports[0]), "--peer-listen", framework.Addr(ports[1]),
		"--http-listen", framework.Addr(ports[2]), "--passwords-file", "passwords", "--tls-cert", "node.crt", "--tls-key", "node.key", "--tls-client-ca", "ca.crt")
	framework.Eventually(t, time.Minute, "the node serves", func() bool { return strings.Contains(p.Out.String(), "msg=serving") })
	framework.MustRun(t, dir, "env", "ADDR="+framework.Addr(ports[0]), "HTTP="+framework.Addr(ports[2]), "DIR="+files, fmt.Sprint("NODE_PID=", p.Cmd.Process.Pid), "node", "dist/tls.test.js")
}

// nodeApps runs programs that were written for `limitd local` against a test cluster, as a user who may only limit.
type nodeApps struct {
	t           *testing.T
	nodeJS, dir string
	urls, addrs []string
	cookie      string // sent with each request, if any
}

func (a *nodeApps) read(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		a.t.Fatal(err)
	}
	return string(text)
}

func (a *nodeApps) write(name, code, port string) {
	// A rate by the hour does not refill while the test runs.
	const options = "{ timeoutMs: 50000, user: 'app', password: 'pä:ss', "
	pairs := []string{"3000", port, `"5/min"`, `"5/h"`, "{ urls:", options + "urls:", "{ addrs:", options + "addrs:"}
	for i, u := range a.urls {
		pairs = append(pairs, fmt.Sprint("http://127.0.0.1:", 8381+i), u, fmt.Sprint("127.0.0.1:", 6381+i), a.addrs[i])
	}
	sdktest.WriteFile(a.t, a.dir, name, strings.NewReplacer(pairs...).Replace(code))
}

func (a *nodeApps) serve(name, code string) string {
	address := framework.Addr(framework.ReservePorts(a.t, 1)[0])
	a.write(name, code, framework.PortOf(address))
	framework.LaunchProgram(a.t, a.nodeJS, nil, a.dir, name, name)
	framework.Eventually(a.t, time.Minute, name+" listens", func() bool {
		conn, err := net.Dial("tcp", address)
		return err == nil && conn.Close() == nil
	})
	return "http://" + address
}

// want sends a form, or else a GET, for each status, and returns the last cookie that was set.
// Each request claims another address, which no example may believe.
func (a *nodeApps) want(target string, form url.Values, statuses ...int) (cookie string) {
	a.t.Helper()
	for i, status := range statuses {
		req, _ := http.NewRequest("POST", target, strings.NewReader(form.Encode()))
		if form == nil {
			req.Method = "GET"
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("X-Forwarded-For", fmt.Sprint("192.0.2.", i))
		req.Header.Set("Cookie", a.cookie)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			a.t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		reveals := res.Header.Get("RateLimit") != "" || strings.Contains(string(body), `"policy"`) || strings.Contains(string(body), `"scope"`)
		if res.StatusCode != status || reveals != (form == nil) {
			a.t.Fatalf("%s %v, request %d: %s %v %s, want %d", target, form, i+1, res.Status, res.Header, body, status)
		}
		cookie, _, _ = strings.Cut(res.Header.Get("Set-Cookie"), ";")
	}
	return cookie
}

func testNodeExamples(t *testing.T, nodeJS, dir string) {
	c := framework.NewCluster(t, 3, "requirepass = 'admin'\n"+framework.PatientLimits+"[[user]]\nname = 'app'\npassword = 'pä:ss'\ncommands = ['limit']\n")
	for _, nd := range c.Nodes {
		nd.Client.Options().Password = "admin"
	}
	urlOf := c.EnableHTTP()
	c.StartAll()
	leader := c.Leader()
	a := &nodeApps{t: t, nodeJS: nodeJS, dir: dir}
	for _, nd := range append([]*framework.Node{leader}, c.Others(leader)...) {
		a.urls, a.addrs = append(a.urls, urlOf[nd]), append(a.addrs, nd.Addr)
	}
	policies := a.read("../../examples/policies/01-login.toml") + a.read("../../examples/policies/18-edge-chat.toml")
	if err := leader.Client.Do(t.Context(), "RL.POLICY", "SET", policies).Err(); err != nil {
		t.Fatal(err)
	}

	// The first block of the page is a server. The others run as one script.
	blocks := pages.Snippets(t, "node.md")
	if !strings.Contains(a.read("../../sdk/node/README.md"), blocks[0].Code) {
		t.Error("sdk/node/README.md does not have the first example of docs/node.md")
	}
	script := pages.Snippet{Code: fmt.Sprintf("import { ipKey, Limitd } from 'limitd';\nconst limitd = new Limitd({ addrs: [%q] });\n", a.addrs[1])}
	for _, block := range blocks[1:] {
		script.Code += block.Code
	}
	script.Code += `console.log((await (await import("prom-client")).register.metrics()).match(/.*"allowed".*/)[0]); // limitd_sdk_calls_total{result="allowed"} 6` + "\n"
	script.Code += "console.log(await new Limitd({ urls: ['http://127.0.0.1:8381'], password: 'wrong' }).take('k', '1/s').catch((e) => e.code)); // unauthorized\n"
	a.write("page.js", script.Code, "")
	if got := strings.Split(strings.TrimSpace(framework.MustRun(t, dir, "env", "LIMITD_BIN="+framework.Binary, "node", "page.js")), "\n"); !slices.Equal(got, script.ExpectedOutput()) {
		t.Errorf("docs/node.md prints %q, want %q", got, script.ExpectedOutput())
	}

	page := a.serve("page-server.js", blocks[0].Code) + "/hello"
	express := a.serve("express.js", a.read(dir+"/dist/express.js")) + "/hello"
	edge := a.serve("edge.js", a.read(dir+"/dist/edge.js")+`(await import("@hono/node-server")).serve({ fetch: GET, port: 3000, hostname: "127.0.0.1" });`)
	login := a.serve("login.js", a.read(dir+"/dist/login.js")) + "/login"
	right, wrong := url.Values{"user": {"ann"}, "password": {"correct horse"}}, url.Values{"user": {"Ann"}, "password": {"guess"}}
	a.want(page, nil, 200)
	a.want(express, nil, 200, 200)
	a.want(edge, nil, 200, 200)
	a.want(login, url.Values{"user": {"ann", "bob"}, "password": {"guess"}}, 400)
	known := a.want(login, right, 200, 200, 200, 200, 200, 200)
	a.want(login, wrong, 401, 401, 401)
	leader.Kill()
	a.want(express, nil, 200, 200, 429)
	a.want(page, nil, 429)
	a.want(edge, nil, 200, 200, 200, 429)
	a.want(login, wrong, 401, 401, 429)
	a.want(login, right, 429)
	a.cookie = "device=" + strings.Repeat("0", 64)
	a.want(login, right, 429)
	a.cookie = known
	a.want(login, wrong, 429) // Ann could be another account than ann
	a.want(login, right, 200) // the strangers have not locked the owner out
}
