//go:build libraries

package libraries

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
)

// startSpring runs a Spring Boot application until its health check has reached its store, and returns its URL.
func startSpring(t *testing.T, argv []string, properties ...string) string {
	address := framework.Addr(framework.ReservePorts(t, 1)[0])
	for _, p := range append(properties, "server.port="+framework.PortOf(address)) {
		argv = append(argv, "--"+p)
	}
	p := framework.LaunchProgram(t, argv[0], nil, t.TempDir(), "spring", argv[1:]...)
	framework.Eventually(t, 3*time.Minute, "the application is healthy", func() bool {
		if !p.Running() {
			t.Fatal("the application has ended")
		}
		status, body := framework.Fetch("http://" + address + "/actuator/health")
		return status == 200 && strings.Contains(body, `"redis":{"status":"UP"`)
	})
	return "http://" + address
}

// gatewayCounts are the answers of Spring Cloud Gateway.
type gatewayCounts struct{ checked, unchecked, denied atomic.Int64 }

// exhaust sends 100 requests a second until 100 are denied, without waiting for answers, as separate users would.
// It calls halfway once 300 are admitted.
func (n *gatewayCounts) exhaust(t *testing.T, site string, halfway func()) {
	request := func() {
		res, err := http.Get(site + "/api/a?user=ann")
		if err != nil {
			t.Error(err)
			return
		}
		io.Copy(io.Discard, res.Body)
		res.Body.Close()
		switch {
		case res.StatusCode == http.StatusTooManyRequests:
			n.denied.Add(1)
		case res.StatusCode != http.StatusOK:
			t.Errorf("got %s", res.Status)
		case res.Header.Get("X-RateLimit-Remaining") == "-1":
			n.unchecked.Add(1)
		case n.checked.Add(1) == 300:
			halfway()
		}
	}
	for range 100 { // one at a time, until the JVM is warm
		request()
	}
	var requests sync.WaitGroup
	tick := time.Tick(10 * time.Millisecond)
	for sent := 0; n.denied.Load() < 100 && sent < 5000; sent++ {
		<-tick
		requests.Go(request)
	}
	requests.Wait()
}

// One application keeps its limit of 1,000 on Redis, and through limitd proxy with the manual's properties while the leader is lost.
func TestLibrariesSpringCloudGatewayMovesByConfiguration(t *testing.T) {
	program := framework.JavaProgram(t, "../jvm/gateway", "gateway.Gateway")
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer app.Close()

	t.Run("Redis", func(t *testing.T) {
		port := framework.PortOf(launchRedis(t))
		var n gatewayCounts
		n.exhaust(t, startSpring(t, program, "app="+app.URL, "spring.data.redis.port="+port), func() {})
		checkPatterns(t, framework.Dial(t, "127.0.0.1:"+port), "Spring Cloud Gateway")
		if n.checked.Load() != 1000 || n.unchecked.Load() != 0 {
			t.Errorf("%d were admitted, and %d unchecked", n.checked.Load(), n.unchecked.Load())
		}
	})

	// A stopped process closes no connection, like a lost machine.
	for _, fault := range []syscall.Signal{syscall.SIGKILL, syscall.SIGSTOP} {
		t.Run(fault.String(), func(t *testing.T) {
			const password = "spring"
			c := framework.NewCluster(t, 3, "requirepass = '"+password+"'")
			for _, nd := range c.Nodes {
				nd.Client = framework.Client{T: t, Client: redis.NewClient(&redis.Options{Addr: nd.Addr, Password: password, MaxRetries: -1})}
				defer nd.Client.Close()
			}
			c.StartAll()
			front := pages.StartProxy(t, c)
			properties := regexp.MustCompile("(?s)```properties\n(.*?)```").FindStringSubmatch(framework.ReadText(t, "../../examples/clients/libraries.md"))[1]
			properties = strings.NewReplacer("6380", framework.PortOf(front), "PASSWORD", password).Replace(properties)
			site := startSpring(t, program, append(strings.Fields(properties), "app="+app.URL)...)
			leader := c.Leader()
			var n gatewayCounts
			n.exhaust(t, site, func() { leader.Cmd.Process.Signal(fault) })
			if n.checked.Load() != 1000 || n.unchecked.Load() != 0 || n.denied.Load() < 100 {
				t.Errorf("%d were admitted, %d unchecked and %d denied", n.checked.Load(), n.unchecked.Load(), n.denied.Load())
			}
		})
	}
}

func TestLibrariesSpringCloudGatewayFailsOpen(t *testing.T) {
	program := framework.JavaProgram(t, "../jvm/gateway", "gateway.Gateway")
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(app.Close)
	withoutAQuorum(t, func(t *testing.T, _ string, o outage) {
		site := startSpring(t, program, "app="+app.URL, "spring.data.redis.host=127.0.0.1",
			"spring.data.redis.port="+framework.PortOf(o.addrs[0]), "spring.data.redis.timeout=3s")
		checked := func() bool {
			res, err := http.Get(site + "/api/a?user=ann")
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			if res.StatusCode != http.StatusOK {
				t.Fatalf("got %s", res.Status)
			}
			return res.Header.Get("X-RateLimit-Remaining") != "-1"
		}
		framework.Eventually(t, time.Minute, "a checked request", checked)
		o.begin()
		began := time.Now()
		if checked() {
			t.Error("a request in the outage is not marked as unchecked")
		}
		t.Log("admitted in", time.Since(began))
		o.end()
		framework.Eventually(t, time.Minute, "a checked request after the outage", checked)
	})
}

func TestLibrariesSpringExample(t *testing.T) {
	program := framework.JavaProgram(t, "../../examples/spring", "example.Login")
	c := framework.StartPatientCluster(t, 1)
	document := framework.ReadText(t, "../../examples/policies/01-login.toml")
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return c.Nodes[0].Client.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	site := startSpring(t, program, "spring.data.redis.port="+framework.PortOf(c.Nodes[0].Addr))
	login := func(want int, user, password string) {
		t.Helper()
		res, err := http.PostForm(site+"/login", url.Values{"user": {user}, "password": {password}})
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if res.StatusCode != want || want == 429 && res.Header.Get("Retry-After") == "" {
			t.Errorf("%q, %s: got %s %v, want %d", user, password, res.Status, res.Header, want)
		}
	}
	for range 6 {
		login(200, "ann", "change-me")
	}
	for range 5 {
		login(401, "ann", "wrong")
	}
	login(429, "Ann", "change-me")
	login(401, "bob device=known", "change-me")
	c.Nodes[0].Kill()
	login(503, "ann", "change-me")
}
