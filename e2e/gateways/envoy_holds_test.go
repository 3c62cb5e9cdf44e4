//go:build deploy

package e2e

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

// startHoldExample runs a file of examples/gateways with its policies. edits are pairs of old and new text.
func startHoldExample(t *testing.T, name string, edits ...string) (*cluster, *process) {
	// A day's limit could end during the test.
	document := strings.Replace(readText(t, "../examples/gateways/envoy-holds.toml"), "fixed:1000000/day", "log:20000/1h", 1)
	c := startBehindEnvoy(t, patientLimits, document)
	edit := strings.NewReplacer(append(edits, "timeout: 1.5s", "timeout: 5s")...)
	return c, startEnvoy(t, edit.Replace(readText(t, "../examples/gateways/"+name)))
}

// post sends a request to Envoy. headers are pairs of names and values.
func post(ctx context.Context, path, body string, headers ...string) (*http.Response, error) {
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+envoyAddr+path, strings.NewReader(body))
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
func awaitRemaining(t *testing.T, c *cluster, want int64, check ...any) {
	t.Helper()
	var got any
	if !poll(time.Minute, func() bool {
		reply, err := c.leader().r.Do(t.Context(), append(append([]any{"RL.CHECK"}, check...), "PEEK")...).Slice()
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
func awaitBill(t *testing.T, c *cluster, want int) {
	t.Helper()
	var rows string
	if !poll(time.Minute, func() bool {
		rows = fmt.Sprint(c.leader().r.Do(t.Context(), "RL.USAGE", "tokens", "tenant=acme", "RULE", "budget").Val())
		return strings.Count(rows, fmt.Sprintf("used %d held 0 ", want)) == 2 // the counter and the total
	}) {
		t.Fatalf("the usage is %s, want %d used", rows, want)
	}
}

func TestDeployEnvoyTokenBudget(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) {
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
		eventually(t, time.Minute, "both have reached the provider", func() bool { return hanging.Load() == 2 })
		denial := wantStatus(t, 429, chatPath, "plain", acme...)
		if denial.Get("Retry-After") != "1" || denial.Get("X-Should-Retry") != "" {
			t.Errorf("a wait for held tokens has the headers %v", denial)
		}
		envoy.awaitLog(`"denied_by":"budget"`)
		hangUp()
		awaitBill(t, c, 16130)
	})
}

// A stream that ends while there is no quorum is billed at the provider's figure once there is one.
func TestDeployEnvoySettlesAfterAnOutage(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) {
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
			c.nodes[1].kill()
			c.nodes[2].kill()
			close(finish)
		}()
		wantStatus(t, 200, chatPath, "stream", acme...)
		wantStatus(t, 503, chatPath, "plain", acme...)
		time.Sleep(5 * time.Second) // Envoy gives up on its second call
		c.start(c.nodes[1])
		awaitBill(t, c, 30)
	})
}

func TestDeployEnvoyConcurrency(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) {
		var hanging atomic.Int64
		serveApp(t, completions(t, &hanging))
		c, _ := startHoldExample(t, "envoy-concurrency.yaml")
		for round := range int64(2) {
			ctx, hangUp := context.WithCancel(t.Context())
			for _, how := range []string{"silence", "endless"} {
				keepOpen(ctx, t, "/", how)
			}
			eventually(t, time.Minute, "two requests are open", func() bool { return hanging.Load() == 2*(round+1) })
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
	inOwnNetwork(t, func(t *testing.T) {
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
		if status, _ := fetch("http://" + envoyAddr + "/login"); status != 404 {
			t.Errorf("GET /login: %d", status)
		}
		preflight, _ := (&gateway{t, "envoy", envoyAddr, net.IP{127, 0, 0, 1}}).send("OPTIONS /login")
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
	inOwnNetwork(t, func(t *testing.T) {
		serveApp(t, func(http.ResponseWriter, *http.Request) { t.Error("a request was admitted") })
		c, _ := startHoldExample(t, "envoy-llm.yaml", "descriptor_key: limitd.hold,", "descriptor_key: limitd.hodl,")
		wantStatus(t, 503, chatPath, "plain", acme...)
		eventually(t, time.Minute, "a node names the entry", func() bool {
			return slices.ContainsFunc(c.nodes, func(nd *node) bool { return strings.Contains(nd.out.String(), "limitd.hodl") })
		})
	})
}

// The guide's commands, and its descriptors for a route of one's own.
func TestDeployEnvoyHoldsPage(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) {
		serveApp(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, `{"usage": {"total_tokens": 4321}}`)
		})
		page := readText(t, "../docs/envoy-holds.md")
		command := func(prefix string) string {
			return regexp.MustCompile(`(?m)^    (` + prefix + `(.*\\\n)*.*)`).FindStringSubmatch(page)[1]
		}
		launch(t, "..", "dev", strings.Fields(command("limitd dev"))[1:]...)
		awaitAnswer(t, "127.0.0.1:6381")
		startEnvoy(t, readText(t, "../"+strings.TrimPrefix(command("envoy -c"), "envoy -c ")))
		toolOutput(t, ".", "sh", "-c", command("curl")+" --fail --noproxy '*'")
		eventually(t, time.Minute, "the usage is listed", func() bool {
			listing, _, _ := limitd(t, strings.Fields(command("limitd usage"))[1:]...)
			return strings.Contains(strings.ReplaceAll(listing, ",", ""), "4321")
		})

		example := strings.Join(strings.Fields(regexp.MustCompile(` #.*`).ReplaceAllString(readText(t, "../examples/gateways/envoy-concurrency.yaml"), "")), " ")
		own := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(page)[1]
		if !strings.Contains(example, strings.Join(strings.Fields(own), " ")) {
			t.Error("the guide's descriptors are not those of envoy-concurrency.yaml")
		}
	})
}

// The guide's way to have two filters that hold, here with two policies on one route.
func TestDeployEnvoyTwoFilters(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) {
		serveApp(t, completions(t, nil))
		between := func(from, to string) string {
			text := readText(t, "../examples/gateways/envoy-concurrency.yaml")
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
	inOwnNetwork(t, func(t *testing.T) {
		provider := completions(t, nil)
		serveApp(t, func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(10 * time.Millisecond)
			provider(w, r)
		})
		document := strings.NewReplacer("fixed:1000000/day", "sliding:1000000000/30d", "concurrent:20", "concurrent:1000").Replace(readText(t, "../examples/gateways/envoy-holds.toml"))
		c := startBehindEnvoy(t, patientLimits, document)
		startEnvoy(t, strings.Replace(readText(t, "../examples/gateways/envoy-llm.yaml"), "timeout: 1.5s", "timeout: 5s", 1))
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
			eventually(t, time.Minute, "requests are served", func() bool { return served.Load() > from+100 })
		}
		for range 6 {
			progress()
			if err := c.leader().r.Do(t.Context(), "RL.CLUSTER", "TRANSFER").Err(); err != nil {
				t.Fatal(err)
			}
		}
		slow := c.others(c.leader())[0].cmd.Process // within the filter's timeout
		slow.Signal(syscall.SIGSTOP)
		time.Sleep(400 * time.Millisecond)
		slow.Signal(syscall.SIGCONT)
		for _, nd := range c.nodes {
			progress()
			nd.terminate()
			progress()
			c.start(nd)
			c.awaitCaughtUp(nd)
		}
		stop()
		callers.Wait()
		if refused.Load() > 0 {
			t.Errorf("%d requests were refused, and %d served", refused.Load(), served.Load())
		}
		awaitBill(t, c, 30*int(served.Load()))
	})
}
