//go:build e2e && slow

package frontend

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// The steps are in internal/api/console/test/browser.js, which asks for nodes to be killed and started.
func TestConsoleInChromium(t *testing.T) {
	nodeJS, chromium := framework.NeedNodeJS(t, "internal/api/console"), testenv.Program(t, "chromium")
	locked := framework.NewCluster(t, 1, `requirepass = "pässword"
[[user]]
name = "viewer"
password = "pässword"
commands = ["read"]
policies = ["shop"]
[[user]]
name = "app"
password = "pässword"
commands = ["limit"]
[[user]]
name = "sam"
password = "pässword"
commands = ["support"]`)
	lockedURL := locked.EnableHTTP()[locked.Nodes[0]]
	locked.Start(locked.Nodes[0])
	full := framework.NewCluster(t, 1, "[limits]\nmax_ids = 1\nid_ttl = \"10m\"")
	fullURL := full.EnableHTTP()[full.Nodes[0]]
	full.Start(full.Nodes[0])
	guidesURL := startGuidesCluster(t)
	broken := framework.NewReceiver(t, func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusInternalServerError)
		return true
	})
	c := framework.NewCluster(t, 3, "[limits]\nrequest_timeout = \"5s\""+framework.NewReceiver(t, nil).Config("billing")+broken.Config("crm"))
	urls := c.EnableHTTP()
	for _, nd := range c.Nodes { // the probes of startAll would count as calls
		c.Start(nd)
	}
	for _, url := range urls {
		framework.AwaitHTTP(t, url+"/readyz", 200, "ready")
	}
	framework.AwaitHTTP(t, lockedURL+"/readyz", 200, "ready")
	framework.AwaitHTTP(t, fullURL+"/readyz", 200, "ready")

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	leader := c.Leader()
	nodes := append([]*framework.Node{leader}, c.Others(leader)...)
	cmd := exec.CommandContext(ctx, nodeJS, "../../internal/api/console/test/browser.js", chromium, fullURL, guidesURL, lockedURL, urls[nodes[0]], urls[nodes[1]], urls[nodes[2]])
	cmd.Stderr = t.Output()
	requests, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(requests); lines.Scan(); {
		verb, number, _ := strings.Cut(lines.Text(), " ")
		switch i, _ := strconv.Atoi(number); verb {
		case "kill":
			nodes[i].Kill()
		case "start":
			c.Start(nodes[i])
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
}

// startGuidesCluster starts a node with the policies that the manual's guides apply, and returns its URL.
func startGuidesCluster(t *testing.T) string {
	c := framework.NewCluster(t, 1, `requirepass = "pässword"
[[user]]
name = "sam"
password = "pässword"
commands = ["support"]
[[user]]
name = "tess"
password = "pässword"
commands = ["support"]
policies = ["login", "otp", "search"]`)
	url := c.EnableHTTP()[c.Nodes[0]]
	c.Start(c.Nodes[0])
	framework.AwaitHTTP(t, url+"/readyz", 200, "ready")
	for _, name := range []string{"policies/01-login", "policies/02-otp", "policies/05-search", "policies/10-llm", "billing", "gateways/policy"} {
		file, err := filepath.Abs("../../examples/" + name + ".toml")
		if err != nil {
			t.Fatal(err)
		}
		if _, stderr, code := framework.RunCLI(t, "policy", "apply", "--merge", file, "--addr", c.Nodes[0].Addr, "--password", "pässword"); code != 0 {
			t.Fatalf("applying %s: %s", name, stderr)
		}
	}
	return url
}

func TestDemoAndTop(t *testing.T) {
	t.Parallel()
	dir, port, web := t.TempDir(), framework.ReserveLocal(t, 1), framework.ReservePorts(t, 1)[0]
	start := func(says string) *framework.Process {
		p := framework.Launch(t, dir, "demo", "local", "--demo", "--nodes", "1", "--port", fmt.Sprint(port), "--http-port", fmt.Sprint(web))
		framework.Eventually(t, time.Minute, says, func() bool { return strings.Contains(p.Out.String(), says) })
		return p
	}
	top := func(pattern string, args ...string) {
		t.Helper()
		framework.Eventually(t, time.Minute, "limitd top shows "+pattern, func() bool {
			out, _, _ := framework.RunCLI(t, append(args, "--addr", framework.Addr(port))...)
			return regexp.MustCompile(pattern).MatchString(out)
		})
	}
	p := start("Console: http://" + framework.Addr(web) + "/\n")
	framework.AwaitHTTP(t, "http://"+framework.Addr(web), 200, "<title>limitd console")
	top(`(?s)n1 +leader +[1-9].*\nsearch +[1-9].*\ngeocoding `, "top", "--rows", "20")
	top(`\nn1 became the leader \d+ (s|min).* ago\.\n`, "top")
	top(`\nleader_age_ms +[1-9]`, "cluster", "status")
	top(`"policies": ?\[\s*\{\s*"name": ?"login"`, "top", "login", "--json")
	r := framework.Dial(t, framework.Addr(port))
	r.Do(t.Context(), "RL.TAKE", "\x1b[2J\n\xff", "1/1m", "COST", 2)
	top(regexp.QuoteMeta(`"\x1b[2J\n\xff"`), "top", "--rows", "100")

	const own = "[[policy.search.rule]]\nname = 'mine'\nlimits = '5/1d'\n"
	framework.Eventually(t, time.Minute, "the user's policy applies", func() bool { return r.Do(t.Context(), "RL.POLICY", "SET", own).Err() == nil })
	live := openTerminal(t, framework.Binary, "top", "--interval", "1s", "--addr", framework.Addr(port))
	live.await("allowed/s")
	p.Terminate()
	live.await("No answer; retrying")
	defer start("leaving them alone").Terminate()
	top(`n1 +leader +[1-9][^P]*($|POLICY +RULE)`, "top") // traffic and perhaps denied keys, but no table of policies
	if got, err := framework.Dial(t, framework.Addr(port)).Do(t.Context(), "RL.POLICY", "GET").Text(); got != own {
		t.Errorf("the demo changed the user's policies to %.80q (%v)", got, err)
	}
}
