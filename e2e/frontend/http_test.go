//go:build e2e

package e2e

import (
	"fmt"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

func awaitHealth(t *testing.T, nd *node, code int, text string) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprintf("limitd health exits with %d and %q", code, text), func() bool {
		stdout, stderr, got := limitd(t, "health", "--addr", nd.resp)
		return got == code && strings.Contains(stdout+stderr, text)
	})
}

func TestReadinessFollowsTheQuorum(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2, "")
	urls, a, b := c.withHTTP(), c.nodes[0], c.nodes[1]
	alone := func() {
		awaitHTTP(t, urls[a]+"/readyz", 503, "quorum")
		awaitHTTP(t, urls[a]+"/healthz", 200, "ok")
		awaitHTTP(t, urls[a]+"/metrics", 200, "\nlimitd_ready 0\n")
		awaitHealth(t, a, 1, "quorum")
		awaitHealth(t, b, 2, "cannot connect")
	}
	c.start(a)
	alone()
	c.start(b)
	for nd, url := range urls {
		awaitHTTP(t, url+"/readyz", 200, "ready")
		awaitHealth(t, nd, 0, "ready")
		awaitHTTP(t, url+"/metrics", 200, "limitd_decisions_total{result=\"allowed\"} 0\n") // checks are not decisions
	}
	b.kill()
	alone()
}

func TestNotReadyWithoutDiskSpace(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "[limits]\nmin_free_disk = \"1000000GiB\"")
	url := c.withHTTP()[c.nodes[0]]
	c.start(c.nodes[0])
	awaitHTTP(t, url+"/readyz", 503, "disk space")
	awaitHealth(t, c.nodes[0], 1, "disk space")
}

func TestLocalServesMetrics(t *testing.T) {
	t.Parallel()
	port := reserveLocal(t, 1)
	// Settings that are meant for `limitd serve` must not reach the nodes.
	p := launchBinary(t, tools.limitd, []string{"LIMITD_REQUIREPASS=other", "LIMITD_JOIN=" + addr(port)}, t.TempDir(), "local", "local", "--nodes", "1", "--port", strconv.Itoa(port))
	url := "http://" + addr(port+2000)
	eventually(t, time.Minute, "the URL is printed", func() bool { return strings.Contains(p.out.String(), url) })
	if out := p.out.String(); !strings.Contains(out, "Ignoring LIMITD_REQUIREPASS, LIMITD_JOIN:") {
		t.Errorf("the ignored settings are not named:\n%s", out)
	}
	r := dial(t, addr(port))
	for range 5 {
		r.Do(t.Context(), "RL.TAKE", "k", "3/24h")
	}
	for _, want := range []string{
		`decisions_total{result="allowed"} 3`, `decisions_total{result="denied"} 2`,
		`request_duration_seconds_count{command="rl.take"} 5`, "records 1", "raft_is_leader 1", "raft_voters 1", "ready 1",
	} {
		awaitHTTP(t, url+"/metrics", 200, "\nlimitd_"+want+"\n")
	}
	_, body := fetch(url + "/metrics")
	page := readText(t, "../docs/metrics.md")
	for _, m := range regexp.MustCompile(`# TYPE (limitd_\w+)`).FindAllStringSubmatch(body, -1) {
		if !strings.Contains(page, "`"+m[1]+"`") {
			t.Errorf("docs/metrics.md lacks %s", m[1])
		}
	}
	p.terminate()
}

func TestLocalRunsWhenItsHTTPPortIsTaken(t *testing.T) {
	t.Parallel()
	dir, port := t.TempDir(), reserveLocal(t, 1)
	taken, err := net.Listen("tcp", addr(port+2000))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	p := startLocal(t, dir, port, 1)
	if out := p.out.String(); !strings.Contains(out, "n1 runs without HTTP") || strings.Contains(out, "http://") {
		t.Errorf("output:\n%s", out)
	}
	p.terminate()
	p = launch(t, dir, "explicit", "local", "--nodes", "1", "--port", strconv.Itoa(port), "--http-port", strconv.Itoa(port+2000))
	if code := p.wait(time.Minute); code != 2 || !strings.Contains(p.out.String(), "cannot listen for HTTP") {
		t.Errorf("with --http-port: code %d", code)
	}
}
