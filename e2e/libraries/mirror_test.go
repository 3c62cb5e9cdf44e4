//go:build libraries

package libraries

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/launch"
	"limitd/internal/testutil/testenv"
)

// mirrored is a proxy with both stores.
type mirrored struct {
	t                    *testing.T
	proxy, redis, limitd string
}

func startMirrored(t *testing.T, source string) mirrored {
	node := framework.StartPatientCluster(t, 1).Leader()
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return node.Client.WritesEntry() == framework.ThisEntry })
	m := mirrored{t, framework.ReserveAddr(t, 1), source, node.Addr}
	framework.Launch(t, t.TempDir(), "proxy", "proxy", "--addr", m.limitd, "--mirror", "redis://"+m.redis, "--listen", m.proxy)
	r := framework.Dial(t, m.proxy)
	framework.Eventually(t, time.Minute, "the proxy", func() bool { return r.Ping(t.Context()).Err() == nil })
	return m
}

func (m mirrored) awaitReport(text string) {
	m.t.Helper()
	var report string
	found := framework.Poll(time.Minute, func() bool {
		report, _, _ = framework.RunCLI(m.t, "mirror", "status", "redis://"+m.redis, "--addr", m.limitd)
		return strings.Contains(report, text)
	})
	if !found {
		m.t.Fatalf("the report lacks %q:\n%s", text, report)
	}
}

// awaitCalls waits until the proxy's report covers all calls so far.
func (m mirrored) awaitCalls(next string) {
	m.t.Helper()
	marker := map[string]string{"limitd": "STRLEN", "redis": "SCARD"}[next] // no library sends these
	framework.WantReply(m.t, framework.Dial(m.t, m.proxy), "0", marker, "marker")
	m.awaitReport(marker)
}

// importBesideACache gives Redis a cache with a client of its own, and imports the limiter's keys.
func (m mirrored) importBesideACache(patterns ...string) {
	m.t.Helper()
	framework.WantReply(m.t, framework.Dial(m.t, m.redis), "1", "EVAL",
		"for i = 1, 1000 do redis.call('SETEX', ':1:page:' .. i, 3600, i) redis.call('HSET', 'job:' .. i, 'n', i) end return 1", 0)
	args := []string{"import", "redis", "redis://" + m.redis, "--addr", m.limitd, "--replace", "--prune"}
	for _, pattern := range patterns {
		args = append(args, "--match", pattern)
	}
	if stdout, stderr, code := framework.RunCLI(m.t, args...); code != 0 {
		m.t.Fatalf("%q: exit code %d\n%s%s", args, code, stdout, stderr)
	}
}

// wantApproval reads the report only once, because some objections would expire.
func (m mirrored) wantApproval(next string) {
	m.t.Helper()
	m.awaitCalls(next)
	if stdout, stderr, code := framework.RunCLI(m.t, "mirror", "status", "redis://"+m.redis, "--addr", m.limitd); code != 0 {
		m.t.Errorf("the report objects to a healthy mirror:\n%s%s", stdout, stderr)
	}
}

// switchTo switches without --force, once the proxy's report covers all calls so far.
func (m mirrored) switchTo(store string, exact ...string) {
	m.t.Helper()
	m.awaitCalls(store)
	args := []string{"mirror", "switch", "redis://" + m.redis, store, "--addr", m.limitd}
	for _, pattern := range exact {
		args = append(args, "--exact", pattern)
	}
	if stdout, stderr, code := framework.RunCLI(m.t, args...); code != 0 || !strings.Contains(stdout, store+" answers now") {
		m.t.Fatalf("%q: exit code %d\n%s%s", args, code, stdout, stderr)
	}
}

// Each library spends one unit of its three on Redis, one on limitd, and one on Redis again.
func TestLibrariesUnderTheMirror(t *testing.T) {
	forEachDriver(t, func(t *testing.T, source string, start func(string) libraryDriver) {
		m := startMirrored(t, source)
		d := start(m.proxy)
		names := slices.DeleteFunc(d.Names(), func(name string) bool { return name == "bottleneck" })
		hit := func(user, results string) {
			t.Helper()
			for _, name := range names {
				wantHits(t, d, name, "quota:"+user+name, results)
			}
		}
		var exact []string
		for _, name := range names {
			exact = append(exact, documentedPatterns(t, name)...)
		}
		hit("both-ways", "allow")
		hit("one-way", "allow allow")
		hit("spent", "allow allow allow deny")
		m.importBesideACache(exact...)
		hit("later", "allow allow allow deny")
		m.wantApproval("limitd")
		m.switchTo("limitd", exact...)
		hit("both-ways", "allow")
		hit("one-way", "allow deny")
		hit("spent", "deny")
		m.wantApproval("redis")
		m.switchTo("redis")
		hit("both-ways", "allow deny")
		hit("one-way", "deny")
	})
}

// bottleneck ignores the error of SUBSCRIBE, so the report must give the reason.
func TestLibrariesMirrorRefusesBottleneck(t *testing.T) {
	m := startMirrored(t, launchRedis(t))
	framework.StartDriver(t, nodeWithLibraries(t), "node/libraries.mjs", framework.PortOf(m.proxy)).Ask("bottleneck", "hit", "ann")
	m.awaitReport("does not support SUBSCRIBE")
}

func TestLibrariesPyrateUnderTheMirror(t *testing.T) {
	m := startMirrored(t, launchRedis(t))
	d := framework.StartDriver(t, testenv.Program(t, "python3-limits"), "python_pyrate.py", framework.PortOf(m.proxy))
	put := func(want string) {
		t.Helper()
		if got := d.Ask("pyrate-limiter", "put", "10"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	put("True 10")
	keys, _ := framework.Dial(t, m.redis).ScanType(t.Context(), 0, "*", 100, "zset").Val()
	m.importBesideACache(keys...)
	m.wantApproval("limitd")
	m.switchTo("limitd")
	put("True 20")
	m.wantApproval("redis")
	m.switchTo("redis")
	put("True 30")
}

func TestLibrariesSpringCloudGatewayUnderTheMirror(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer app.Close()
	m := startMirrored(t, launchRedis(t))
	site := startSpring(t, framework.JavaProgram(t, "../jvm/gateway", "gateway.Gateway"), "app="+app.URL, "spring.data.redis.port="+framework.PortOf(m.proxy))
	admit := func(n int) {
		for range n {
			if status, body := framework.Fetch(site + "/api/a?user=ann"); status != http.StatusOK {
				t.Fatal(status, body)
			}
		}
	}
	admit(200)
	m.importBesideACache(documentedPatterns(t, "Spring Cloud Gateway")...)
	admit(200)
	m.wantApproval("limitd")
	m.switchTo("limitd", documentedPatterns(t, "Spring Cloud Gateway")...)
	admit(400)
	m.wantApproval("redis")
	m.switchTo("redis")
	var n gatewayCounts
	n.exhaust(t, site, func() {})
	if n.checked.Load() != 200 || n.unchecked.Load() != 0 {
		t.Errorf("%d of the last 200 were admitted, and %d unchecked", n.checked.Load(), n.unchecked.Load())
	}
}

// The library asks once whether the store has INCREX, which Valkey lacks.
func TestLibrariesFastAPIStartsUnderTheMirror(t *testing.T) {
	m := startMirrored(t, launch.Redis(t, "valkey-server"))
	m.switchTo("limitd")
	d := framework.StartDriver(t, testenv.Program(t, "python3-frameworks"), "python_fastapi.py", framework.PortOf(m.proxy))
	wantHits(t, d, "fastapi-redis-sdk", "ann", "allow allow")
	m.switchTo("redis")
	wantHits(t, d, "fastapi-redis-sdk", "ann", "allow deny")
}
