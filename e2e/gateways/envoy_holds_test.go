//go:build deploy

package gateways

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
)

// startHoldExample runs a file of examples/gateways with its policies. edits are pairs of old and new text.
func startHoldExample(t *testing.T, name string, edits ...string) (*framework.Cluster, *framework.Process) {
	// A day's limit could end during the test.
	document := strings.Replace(framework.ReadText(t, "../../examples/gateways/envoy-holds.toml"), "fixed:1000000/day", "log:20000/1h", 1)
	c := startBehindEnvoy(t, framework.PatientLimits, document)
	edit := strings.NewReplacer(append(edits, "timeout: 1.5s", "timeout: 5s")...)
	return c, envoy.Start(t, edit.Replace(framework.ReadText(t, "../../examples/gateways/"+name)))
}

func TestDeployEnvoyTokenBudget(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		var hanging atomic.Int64
		serveApp(t, completions(t, &hanging))
		c, envoy := startHoldExample(t, "envoy-llm.yaml")
		wantStatus(t, 401, chatPath, "plain", "X-Tenant", "acme")
		wantStatus(t, 200, chatPath, "plain", acme...)
		awaitBill(t, c, 100)
		wantStatus(t, 200, chatPath, "stream", acme...)
		awaitBill(t, c, 130)
		wantStatus(t, 529, chatPath, "error", acme...)
		awaitBill(t, c, 130)

		// Two estimates fit the budget, and a third does not. One client leaves before the headers, and one after.
		ctx, hangUp := context.WithCancel(t.Context())
		keepOpen(ctx, t, chatPath, "silence", acme...)
		res, err := post(ctx, chatPath, "endless", acme...)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if line, err := bufio.NewReader(res.Body).ReadString('\n'); err != nil {
			t.Fatalf("the stream is held back: %q, %v", line, err)
		}
		framework.Eventually(t, time.Minute, "both have reached the provider", func() bool { return hanging.Load() == 2 })
		denial := wantStatus(t, 429, chatPath, "plain", acme...)
		if denial.Get("Retry-After") != "1" || denial.Get("X-Should-Retry") != "" {
			t.Errorf("a wait for held tokens has the headers %v", denial)
		}
		envoy.AwaitLog(`"denied_by":"budget"`)
		hangUp()
		awaitBill(t, c, 16130)
	})
}

// A stream that ends while there is no quorum is billed at the provider's figure once there is one.
func TestDeployEnvoySettlesAfterAnOutage(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		arrived, finish := make(chan struct{}), make(chan struct{})
		provider := completions(t, nil)
		serveApp(t, func(w http.ResponseWriter, r *http.Request) {
			close(arrived)
			<-finish
			provider(w, r)
		})
		c, _ := startHoldExample(t, "envoy-llm.yaml", "port_value: 9382", "port_value: 9381", "port_value: 9383", "port_value: 9381")
		go func() {
			<-arrived
			c.Nodes[1].Kill()
			c.Nodes[2].Kill()
			close(finish)
		}()
		wantStatus(t, 200, chatPath, "stream", acme...)
		wantStatus(t, 503, chatPath, "plain", acme...)
		time.Sleep(5 * time.Second) // Envoy gives up on its second call
		c.Start(c.Nodes[1])
		awaitBill(t, c, 30)
	})
}

func TestDeployEnvoyConcurrency(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		var hanging atomic.Int64
		serveApp(t, completions(t, &hanging))
		c, _ := startHoldExample(t, "envoy-concurrency.yaml")
		for round := range int64(2) {
			ctx, hangUp := context.WithCancel(t.Context())
			for _, how := range []string{"silence", "endless"} {
				keepOpen(ctx, t, "/", how)
			}
			framework.Eventually(t, time.Minute, "two requests are open", func() bool { return hanging.Load() == 2*(round+1) })
			for range 20 { // a denial frees nothing
				wantStatus(t, 429, "/", "plain", "X-Forwarded-For", "192.0.2.1")
			}
			hangUp()
			awaitRemaining(t, c, 2, "permits", "remote_address=127.0.0.1")
		}
		wantStatus(t, 529, "/", "error")
		awaitRemaining(t, c, 2, "permits", "remote_address=127.0.0.1")
	})
}

func TestDeployEnvoyLockout(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, func(w http.ResponseWriter, r *http.Request) {
			var login struct{ Password string }
			json.NewDecoder(r.Body).Decode(&login)
			if login.Password == "outage" {
				w.WriteHeader(http.StatusServiceUnavailable)
			} else if login.Password != "right" && r.URL.Path != "/login/forgot" {
				w.WriteHeader(http.StatusUnauthorized)
			}
		})
		c, _ := startHoldExample(t, "envoy-login.yaml")
		login := func(user, password string) string {
			return fmt.Sprintf(`{"username": %q, "password": %q}`, user, password)
		}
		ann := []any{"logins", "user=ann", "remote_address=192.0.2.1"}
		for range 4 {
			wantStatus(t, 401, "/login", login("ann", "wrong"))
		}
		wantStatus(t, 200, "/login", login("ann", "right"))
		awaitRemaining(t, c, 5, ann...)

		for _, path := range []string{"/login", "/login?a=1", "//login", "/a/../%6cogin", "/login"} {
			wantStatus(t, 401, path, login("Ann", "wrong"), "Content-Type", "application/json; charset=utf-8")
		}
		for _, path := range []string{"/LOGIN", "/login/", "/login;a=1", "/login.json", "/login.json/", "/login;a=1/", "/;a/login"} {
			wantStatus(t, 404, path, login("ann", "right"))
		}
		if status, _ := framework.Fetch("http://" + envoy.Addr + "/login"); status != 404 {
			t.Errorf("GET /login: %d", status)
		}
		preflight, _ := (&gateway{t, "envoy", envoy.Addr, net.IP{127, 0, 0, 1}}).send("OPTIONS /login")
		if preflight.StatusCode != 401 {
			t.Errorf("a preflight did not reach the application: %s", preflight.Status)
		}
		for range 6 {
			wantStatus(t, 503, "/login", login("bob", "outage"))
			awaitRemaining(t, c, 5, "logins", "user=bob", "remote_address=192.0.2.1")
		}
		wantStatus(t, 200, "/login/forgot", login("ann", ""))
		if header := wantStatus(t, 429, "/login", login("ann", "right")); header.Get("Retry-After") == "" || header.Get("RateLimit") != "" {
			t.Errorf("a lockout has the headers %v", header)
		}
		wantStatus(t, 200, "/login", login("bob", "right"))
		wantStatus(t, 429, "/login", `{"username": "bob", "username": "\u0061nn", "password": "right"}`)

		// A login whose name Envoy cannot read never reaches the application.
		wantStatus(t, 503, "/login", `{"username": ["ann"], "password": "right"}`)
		wantStatus(t, 503, "/login", login("ann", "right"), "Content-Type", "text/plain")
		wantStatus(t, 503, "/login", "")
	})
}

func TestDeployEnvoyRefusesAMisspeltHold(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, func(http.ResponseWriter, *http.Request) { t.Error("a request was admitted") })
		c, _ := startHoldExample(t, "envoy-llm.yaml", "descriptor_key: limitd.hold,", "descriptor_key: limitd.hodl,")
		wantStatus(t, 503, chatPath, "plain", acme...)
		framework.Eventually(t, time.Minute, "a node names the entry", func() bool {
			return slices.ContainsFunc(c.Nodes, func(nd *framework.Node) bool { return strings.Contains(nd.Out.String(), "limitd.hodl") })
		})
	})
}

// The guide's commands, and its descriptors for a route of one's own.
func TestDeployEnvoyHoldsPage(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, `{"usage": {"total_tokens": 4321}}`)
		})
		page := framework.ReadText(t, "../../docs/envoy-holds.md")
		command := func(prefix string) string {
			return regexp.MustCompile(`(?m)^    (` + prefix + `(.*\\\n)*.*)`).FindStringSubmatch(page)[1]
		}
		framework.Launch(t, "../..", "dev", strings.Fields(command("limitd dev"))[1:]...)
		framework.AwaitReady(t, "127.0.0.1:6381")
		envoy.Start(t, framework.ReadText(t, "../../"+strings.TrimPrefix(command("envoy -c"), "envoy -c ")))
		framework.MustRun(t, ".", "sh", "-c", command("curl")+" --fail --noproxy '*'")
		framework.Eventually(t, time.Minute, "the usage is listed", func() bool {
			listing, _, _ := framework.RunCLI(t, strings.Fields(command("limitd usage"))[1:]...)
			return strings.Contains(strings.ReplaceAll(listing, ",", ""), "4321")
		})

		example := strings.Join(strings.Fields(regexp.MustCompile(` #.*`).ReplaceAllString(framework.ReadText(t, "../../examples/gateways/envoy-concurrency.yaml"), "")), " ")
		_, page, _ = strings.Cut(framework.ReadText(t, "../../examples/gateways/README.md"), "\n## Write your own route with a hold\n")
		own := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(page)[1]
		if !strings.Contains(example, strings.Join(strings.Fields(own), " ")) {
			t.Error("the guide's descriptors are not those of envoy-concurrency.yaml")
		}
	})
}

// The guide's way to have two filters that hold, here with two policies on one route.
func TestDeployEnvoyTwoFilters(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, completions(t, nil))
		between := func(from, to string) string {
			text := framework.ReadText(t, "../../examples/gateways/envoy-concurrency.yaml")
			text = text[strings.Index(text, from):]
			return text[:strings.Index(text, to)]
		}
		second := strings.NewReplacer("envoy.filters.http.ratelimit:", "permits:", "name: envoy.filters.http.ratelimit", "name: permits",
			"key: envoy.filters.http.ratelimit,", "key: permits,", "domain: permits", "domain: permits\n                      metadata_namespace: permits")
		const perRoute, router = "                            envoy.filters.http.ratelimit:\n", "                  - name: envoy.filters.http.router\n"
		c, _ := startHoldExample(t, "envoy-llm.yaml",
			perRoute, second.Replace(between(perRoute, "                http_filters:"))+perRoute,
			router, second.Replace(between("                  - name: envoy.filters.http.ratelimit\n", router))+router)
		for i := range 3 {
			wantStatus(t, 200, chatPath, "stream", acme...)
			awaitBill(t, c, 30*(i+1))
			awaitRemaining(t, c, 2, "permits", "remote_address=127.0.0.1")
		}
	})
}

// Planned changes under parallel load refuse no request and lose no settlement.
func TestDeployEnvoyThroughTransfersAndARollingRestart(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		provider := completions(t, nil)
		serveApp(t, func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(10 * time.Millisecond)
			provider(w, r)
		})
		document := strings.NewReplacer("fixed:1000000/day", "sliding:1000000000/30d", "concurrent:20", "concurrent:1000").Replace(framework.ReadText(t, "../../examples/gateways/envoy-holds.toml"))
		c := startBehindEnvoy(t, framework.PatientLimits, document)
		envoy.Start(t, strings.Replace(framework.ReadText(t, "../../examples/gateways/envoy-llm.yaml"), "timeout: 1.5s", "timeout: 5s", 1))
		var served, refused atomic.Int64
		var callers sync.WaitGroup
		ctx, stop := context.WithCancel(t.Context())
		for range 12 {
			callers.Go(func() {
				for ctx.Err() == nil {
					res, err := post(t.Context(), chatPath, "stream", acme...)
					if err != nil {
						t.Error(err)
						return
					}
					io.Copy(io.Discard, res.Body)
					res.Body.Close()
					if res.StatusCode == http.StatusOK {
						served.Add(1)
					} else {
						refused.Add(1)
					}
				}
			})
		}
		progress := func() {
			from := served.Load()
			framework.Eventually(t, time.Minute, "requests are served", func() bool { return served.Load() > from+100 })
		}
		for range 6 {
			progress()
			if err := c.Leader().Client.Do(t.Context(), "RL.CLUSTER", "TRANSFER").Err(); err != nil {
				t.Fatal(err)
			}
		}
		slow := c.Others(c.Leader())[0].Cmd.Process // within the filter's timeout
		slow.Signal(syscall.SIGSTOP)
		time.Sleep(400 * time.Millisecond)
		slow.Signal(syscall.SIGCONT)
		for _, nd := range c.Nodes {
			progress()
			nd.Terminate()
			progress()
			c.Start(nd)
			c.AwaitCaughtUp(nd)
		}
		stop()
		callers.Wait()
		if refused.Load() > 0 {
			t.Errorf("%d requests were refused, and %d served", refused.Load(), served.Load())
		}
		awaitBill(t, c, 30*int(served.Load()))
	})
}
