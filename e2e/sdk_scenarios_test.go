package e2e

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// sdk/README.md describes the scenarios and the drivers.

const scenarioPolicies = `
policy.sdk.rule = [{ name = "hour", by = "user", limits = "log:1/1h", reason = "quota" }]
policy.tokens.rule = [{ name = "hour", by = "user", limits = "log:100/1h", cost = "tokens", charge = "commit" }]
policy.failures.rule = [{ name = "hour", by = "user", limits = "log:5/1h", charge = "failure" }]
policy.hidden = { headers = "retry-after", rule = [{ name = "hour", by = "user", limits = "log:1/1h" }] }`

// scenarioUsers configures the node of the scenarios that are locked.
const scenarioUsers = `requirepass = "admin"
[[user]]
name = "app"
password = "right"
commands = ["limit"]
keys = ["allowed:*"]
`

type sdkScenario struct {
	Name   string
	Locked bool
	Client map[string]any
	Steps  []sdkStep
}

type sdkStep struct {
	Call, Request, Want        map[string]any
	Headers                    map[string]string
	During, Meanwhile          []sdkStep
	Times                      int
	Left, Command              []any
	Fault, Text, Until, Driver string
	Seen                       *struct {
		Text     string
		Min, Max int
	}
}

func readScenarios(t *testing.T, checkout string) (scenarios []json.RawMessage) {
	text, err := os.ReadFile(checkout + "/sdk/scenarios.json")
	if err != nil || json.Unmarshal(text, &scenarios) != nil || len(scenarios) == 0 {
		t.Fatalf("sdk/scenarios.json is no list of scenarios: %v", err)
	}
	return scenarios
}

// runScenarios starts a cluster and a driver in dir, and plays all scenarios.
func runScenarios(t *testing.T, dir string, command ...string) {
	playScenarios(t, readScenarios(t, ".."), dir, command...)
}

func playScenarios(t *testing.T, scenarios []json.RawMessage, dir string, command ...string) {
	c := newCluster(t, 3, patientLimits)
	urls := c.withHTTP()
	c.startAll()
	if err := c.leader().r.Do(t.Context(), "RL.POLICY", "SET", scenarioPolicies).Err(); err != nil {
		t.Fatal(err)
	}
	locked := sync.OnceValues(func() (*cluster, map[*node]string) {
		c := newCluster(t, 1, scenarioUsers+patientLimits)
		c.nodes[0].r.Options().Password = "admin"
		urls := c.withHTTP()
		c.startAll()
		return c, urls
	})
	address := addr(reservePorts(t, 1)[0])
	driver := launchBinary(t, command[0], []string{"PORT=" + portOf(address)}, dir, "the driver", command[1:]...)
	awaitHTTP(t, "http://"+address, 404, "")

	var running sync.WaitGroup // they mostly wait, so -parallel need not limit them
	for _, raw := range scenarios {
		run := &scenarioRun{cluster: c, driver: "http://" + address, key: "k" + strings.ToLower(rand.Text())}
		in := json.NewDecoder(bytes.NewReader(bytes.ReplaceAll(raw, []byte("$K"), []byte(run.key))))
		in.DisallowUnknownFields()
		if err := in.Decode(&run.sdkScenario); err != nil {
			t.Fatal(err)
		}
		urls := urls
		if run.Locked {
			run.cluster, urls = locked()
		}
		if slices.Contains(command, "sync") && bytes.Contains(raw, []byte(`"abort"`)) {
			continue // a thread cannot be cancelled
		}
		play := func() { t.Run(run.Name, func(t *testing.T) { run.play(t, urls) }) }
		if bytes.Contains(raw, []byte(`"kill"`)) {
			running.Wait()
			play()
		} else {
			running.Go(play)
		}
	}
	running.Wait()
	if lines := strings.Count(driver.out.String(), "\n"); lines > 30 {
		t.Errorf("the driver logged %d lines for a few outages", lines)
	}
}

// scenarioRun is one scenario on one driver.
type scenarioRun struct {
	sdkScenario
	links
	cluster     *cluster
	driver, key string
	settings    map[string]any
}

func (r *scenarioRun) play(t *testing.T, urlOf map[*node]string) {
	var addrs, urls []string
	scheme := "http://"
	if r.Client["tls"] == true {
		scheme = "https://"
	}
	leader := r.cluster.leader()
	for _, nd := range append(r.cluster.others(leader), leader) {
		addrs = append(addrs, r.listen(t, nd, nd.resp))
		urls = append(urls, scheme+r.listen(t, nd, strings.TrimPrefix(urlOf[nd], "http://")))
	}
	r.settings = map[string]any{"name": r.key, "addrs": addrs, "urls": urls, "timeout_ms": 50_000}
	maps.Copy(r.settings, r.Client)
	r.steps(t, r.Steps)
}

func (r *scenarioRun) steps(t *testing.T, steps []sdkStep) {
	for i, s := range steps {
		var err error
		if s.Until == "" && s.Seen == nil {
			for n := 0; n < max(1, s.Times) && err == nil; n++ {
				err = r.step(t, s)
			}
		} else {
			deadline := time.Now().Add(time.Minute)
			for err = r.step(t, s); err != nil && time.Now().Before(deadline); err = r.step(t, s) {
				time.Sleep(20 * time.Millisecond)
			}
		}
		if err != nil {
			t.Fatalf("step %d: %v", i+1, err)
		}
	}
}

func (r *scenarioRun) step(t *testing.T, s sdkStep) error {
	switch {
	case s.Seen != nil:
		n := len(r.seen(s.Seen.Text))
		if s.Seen.Max > 0 && n > s.Seen.Max {
			t.Fatalf("%d requests had %q, want at most %d", n, s.Seen.Text, s.Seen.Max)
		} else if n < s.Seen.Min {
			return fmt.Errorf("%d requests had %q, want %d", n, s.Seen.Text, s.Seen.Min)
		}
	case s.Left != nil:
		return r.left(t, s.Left[0], s.Left[1], s.Left[2])
	case s.Command != nil:
		err := r.cluster.leader().r.Do(t.Context(), s.Command...).Err()
		for _, nd := range r.cluster.nodes {
			r.cluster.awaitCaughtUp(nd) // a follower may deny from older state
		}
		return err
	case s.Fault == "lose":
		r.loseReply(s.Text)
	case s.Fault == "delay":
		r.delayRequest(s.Text)
	case s.Fault == "release":
		r.release()
	case s.Driver != "":
		body, _ := json.Marshal(map[string]any{"client": r.settings})
		req, _ := http.NewRequest("POST", r.driver+"/"+s.Driver, bytes.NewReader(body))
		req.Header.Set("Content-Type", "application/json")
		return compareAnswer(req, s.Want)
	case s.Fault == "kill":
		r.cluster.leader().kill()
	case s.Fault != "":
		r.set(strings.TrimPrefix(s.Fault, "heal"))
	default:
		before := len(r.seen(r.key))
		err := r.ask(t, s)
		if s.Until == "leader" && !slices.Equal(r.seen(r.key)[before:], []*node{r.cluster.leader()}) {
			return io.EOF
		}
		return err
	}
	return nil
}

func (r *scenarioRun) left(t *testing.T, key, limit, want any) error {
	reply, err := r.cluster.leader().r.Do(t.Context(), "RL.TAKE", key, limit, "PEEK").Int64Slice()
	if err == nil && float64(reply[2]) != want {
		err = fmt.Errorf("%d units of %s are left, want %v", reply[2], limit, want)
	}
	return err
}

// ask sends a call or a request to the driver, and runs the steps during its work.
func (r *scenarioRun) ask(t *testing.T, s sdkStep) error {
	call := map[string]any{"client": r.settings}
	maps.Copy(call, s.Call)
	maps.Copy(call, s.Request)
	entered, leave := make(chan struct{}), make(chan struct{})
	open := sync.OnceFunc(func() { close(leave) })
	if s.During != nil {
		gate := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { close(entered); <-leave }))
		defer gate.Close()
		call["gate"] = gate.URL
	}
	defer open()
	body, _ := json.Marshal(call)
	req, _ := http.NewRequest("POST", r.driver+"/call", bytes.NewReader(body))
	if req.Header.Set("Content-Type", "application/json"); s.Request != nil {
		req, _ = http.NewRequest("GET", r.driver+"/app", nil)
		req.Header.Set("X-Call", string(body))
	}
	for name, value := range s.Headers {
		req.Header.Set(name, value)
	}
	done := make(chan error, 1)
	go func() { done <- compareAnswer(req, s.Want) }()
	r.steps(t, s.Meanwhile)
	if s.During != nil {
		select {
		case err := <-done:
			return fmt.Errorf("the work did not run: %v", err)
		case <-entered:
		}
		r.steps(t, s.During)
		open()
	}
	return <-done
}

func compareAnswer(req *http.Request, want map[string]any) error {
	req.Close = true
	res, err := (&http.Client{Timeout: 2 * time.Minute}).Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	got := map[string]any{}
	json.Unmarshal(body, &got) // the application's own answer need not be JSON
	if req.Method == "GET" {
		problem, _ := got["error"].(map[string]any)
		got = map[string]any{"status": float64(res.StatusCode), "code": problem["code"], "scope": problem["scope"]}
		for name := range want {
			if value := res.Header.Get(name); value != "" {
				got[name] = value
			}
		}
	}
	for name, value := range want {
		pattern, isPattern := strings.CutPrefix(fmt.Sprint(value), "~")
		if isPattern && !regexp.MustCompile(pattern).MatchString(fmt.Sprint(got[name])) || !isPattern && got[name] != value {
			return fmt.Errorf("%s is %v, want %v: %s %s", name, got[name], value, res.Status, body)
		}
	}
	return nil
}
