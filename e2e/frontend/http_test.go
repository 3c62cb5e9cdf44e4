//go:build e2e

package frontend

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func awaitHealth(t *testing.T, nd *framework.Node, code int, text string) {
	t.Helper()
	framework.Eventually(t, time.Minute, fmt.Sprintf("limitd health exits with %d and %q", code, text), func() bool {
		stdout, stderr, got := framework.RunCLI(t, "health", "--addr", nd.Addr)
		return got == code && strings.Contains(stdout+stderr, text)
	})
}

func TestReadinessFollowsTheQuorum(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 2, "")
	urls, a, b := c.EnableHTTP(), c.Nodes[0], c.Nodes[1]
	alone := func() {
		framework.AwaitHTTP(t, urls[a]+"/readyz", 503, "quorum")
		framework.AwaitHTTP(t, urls[a]+"/healthz", 200, "ok")
		framework.AwaitHTTP(t, urls[a]+"/metrics", 200, "\nlimitd_ready 0\n")
		awaitHealth(t, a, 1, "quorum")
		awaitHealth(t, b, 2, "cannot connect")
	}
	c.Start(a)
	alone()
	c.Start(b)
	for nd, url := range urls {
		framework.AwaitHTTP(t, url+"/readyz", 200, "ready")
		awaitHealth(t, nd, 0, "ready")
		framework.AwaitHTTP(t, url+"/metrics", 200, "limitd_decisions_total{result=\"allowed\"} 0\n") // checks are not decisions
	}
	b.Kill()
	alone()
}

func TestNotReadyWithoutDiskSpace(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 1, "[limits]\nmin_free_disk = \"1000000GiB\"")
	url := c.EnableHTTP()[c.Nodes[0]]
	c.Start(c.Nodes[0])
	framework.AwaitHTTP(t, url+"/readyz", 503, "disk space")
	awaitHealth(t, c.Nodes[0], 1, "disk space")
}

func TestLocalServesMetrics(t *testing.T) {
	t.Parallel()
	port := framework.ReserveLocal(t, 1)
	// Settings that are meant for `limitd serve` must not reach the nodes.
	p := framework.LaunchProgram(t, framework.Binary, []string{"LIMITD_REQUIREPASS=other", "LIMITD_JOIN=" + framework.Addr(port)}, t.TempDir(), "local", "local", "--nodes", "1", "--port", strconv.Itoa(port))
	url := "http://" + framework.Addr(port+2000)
	framework.Eventually(t, time.Minute, "the URL is printed", func() bool { return strings.Contains(p.Out.String(), url) })
	if out := p.Out.String(); !strings.Contains(out, "Ignoring LIMITD_REQUIREPASS, LIMITD_JOIN:") {
		t.Errorf("the ignored settings are not named:\n%s", out)
	}
	r := framework.Dial(t, framework.Addr(port))
	for range 5 {
		r.Do(t.Context(), "RL.TAKE", "k", "3/24h")
	}
	for _, want := range []string{
		`decisions_total{result="allowed"} 3`, `decisions_total{result="denied"} 2`,
		`request_duration_seconds_count{command="rl.take"} 5`, "records 1", "raft_is_leader 1", "raft_voters 1", "ready 1",
	} {
		framework.AwaitHTTP(t, url+"/metrics", 200, "\nlimitd_"+want+"\n")
	}
	p.Terminate()
}

func TestLocalRunsWhenItsHTTPPortIsTaken(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), framework.ReserveLocal(t, 1)
	taken, err := net.Listen("tcp", framework.Addr(port+2000))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	p := framework.StartLocal(t, dir, port, 1)
	if out := p.Out.String(); !strings.Contains(out, "n1 runs without HTTP") || strings.Contains(out, "http://") {
		t.Errorf("output:\n%s", out)
	}
	p.Terminate()
	p = framework.Launch(t, dir, "explicit", "local", "--nodes", "1", "--port", strconv.Itoa(port), "--http-port", strconv.Itoa(port+2000))
	if code := p.Wait(time.Minute); code != 2 || !strings.Contains(p.Out.String(), "cannot listen for HTTP") {
		t.Errorf("with --http-port: code %d", code)
	}
}
