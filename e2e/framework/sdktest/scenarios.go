package sdktest

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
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

	"limitd/e2e/framework"
)

const scenarioPolicies = `
policy.sdk.rule = [{ name = "hour", by = "user", limits = "log:1/1h", reason = "quota" }]
policy.tokens.rule = [{ name = "hour", by = "user", limits = "log:100/1h", cost = "tokens", charge = "commit" }]
policy.failures.rule = [{ name = "hour", by = "user", limits = "log:5/1h", charge = "failure" }]
policy.endings.rule = [{ name = "tokens", by = "user", limits = "log:1000/1h", cost = "tokens", charge = "commit" }, { name = "failures", by = "user", limits = "log:9/1h", charge = "failure" }]
policy.hidden = { headers = "retry-after", rule = [{ name = "hour", by = "user", limits = "log:1/1h" }] }
policy.silent = { headers = "none", rule = [{ name = "hour", by = "user", limits = "log:1/1h" }] }
policy.guesses.rule = [{ name = "hour", by = "user", limits = "log:2/1h", charge = "failure" }]
policy.jobs.rule = [{ name = "jobs", by = "user", limits = "concurrent:1" }]
policy.pair.rule = [{ name = "hour", by = "user", limits = "log:2/1h" }, { name = "day", by = "user", limits = "log:3/1d" }]
policy.orgs.rule = [{ name = "hour", by = ["user", "org"], limits = "log:1/1h" }]
policy.shed.rule = [{ name = "shed", shed.signal = "sdk" }]
policy.paid = { refunds = true, rule = [{ name = "quota", by = "user", limits = "fixed:10/year" }] }
policy.metered.rule = [{ name = "quota", by = "user", limits = "fixed:10/year", keep = "400d" }]
policy.overridden.rule = [{ name = "hour", by = "user", limits = ["log:3/1h", "log:5/1d"] }]
policy.banning.rule = [{ name = "hour", by = "user", limits = "1000000/1s" }]`

// scenarioUsers configures the node of the scenarios that are locked.
const scenarioUsers = `requirepass = "admin"
[[user]]
name = "app"
password = "right"
commands = ["limit"]
keys = ["allowed:*"]
`

// Scenario is an element of sdk/scenarios.json.
type Scenario struct {
	Name   string
	Row    string // of the table "How a hold ends"
	Locked bool
	Client map[string]any
	Steps  []sdkStep
}

type sdkStep struct {
	Call, Request, Want        map[string]any
	Headers                    map[string]string
	During, Meanwhile          []sdkStep
	Times                      int
	Left, Used, Command        []any
	Provider                   [][]any
	Fault, Text, Until, Driver string
	Seen                       *struct {
		Text     string
		Min, Max int
		First    bool
	}
}

// ReadScenarios returns the scenarios of a checkout, still encoded.
func ReadScenarios(t *testing.T, checkout string) (scenarios []json.RawMessage) {
	text, err := os.ReadFile(checkout + "/sdk/scenarios.json")
	if err != nil || json.Unmarshal(text, &scenarios) != nil || len(scenarios) == 0 {
		t.Fatalf("sdk/scenarios.json is no list of scenarios: %v", err)
	}
	return scenarios
}

// Play starts a cluster, runs command in dir as the SDK's driver, and plays each scenario as a
// subtest.
func Play(t *testing.T, scenarios []json.RawMessage, dir string, command ...string) {
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	urls := c.EnableHTTP()
	c.StartAll()
	if err := c.Leader().Client.Do(t.Context(), "RL.POLICY", "SET", scenarioPolicies).Err(); err != nil {
		t.Fatal(err)
	}
	locked := sync.OnceValues(func() (*framework.Cluster, map[*framework.Node]string) {
		c := framework.NewCluster(t, 1, scenarioUsers+framework.PatientLimits)
		c.Nodes[0].Client.Options().Password = "admin"
		urls := c.EnableHTTP()
		c.StartAll()
		return c, urls
	})
	address := framework.Addr(framework.ReservePorts(t, 1)[0])
	driver := framework.LaunchProgram(t, command[0], []string{"PORT=" + framework.PortOf(address)}, dir, "the driver", command[1:]...)
	defer driver.Kill() // before the links give up their ports
	framework.AwaitHTTP(t, "http://"+address, 404, "")

	var running sync.WaitGroup // they mostly wait, so -parallel need not limit them
	var alone []func()
	for _, raw := range scenarios {
		run := &scenarioRun{links: links{owner: t}, cluster: c, driver: "http://" + address, key: "k" + strings.ToLower(rand.Text())}
		day := func(ago int) string { return time.Now().UTC().AddDate(0, 0, -ago).Format(time.DateOnly) }
		in := json.NewDecoder(strings.NewReader(strings.NewReplacer("$K", run.key, "$YESTERDAY", day(1), "$LAST_WEEK", day(7)).Replace(string(raw))))
		in.DisallowUnknownFields()
		if err := in.Decode(&run.Scenario); err != nil {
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
		// A new client waits only 1.5 s for a refusal, and a driver can need longer to start all scenarios.
		if bytes.Contains(raw, []byte(`"kill"`)) || run.Client["password"] == "wrong" {
			alone = append(alone, play)
		} else {
			running.Go(play)
		}
	}
	running.Wait()
	for _, play := range alone {
		play()
	}
	if lines := strings.Count(driver.Out.String(), "\n"); lines > 45 {
		t.Errorf("the driver logged %d lines for a few outages", lines)
	}
}

// scenarioRun is one scenario on one driver.
type scenarioRun struct {
	Scenario
	links
	cluster     *framework.Cluster
	first       *framework.Node // of the client's addresses
	driver, key string
	settings    map[string]any
}

func (r *scenarioRun) play(t *testing.T, urlOf map[*framework.Node]string) {
	var addrs, urls []string
	scheme := "http://"
	if r.Client["tls"] == true {
		scheme = "https://"
	}
	leader := r.cluster.Leader()
	nodes := append(r.cluster.Others(leader), leader)
	r.first = nodes[0]
	for _, nd := range nodes {
		addrs = append(addrs, r.listen(t, nd, nd.Addr))
		urls = append(urls, scheme+r.listen(t, nd, strings.TrimPrefix(urlOf[nd], "http://")))
	}
	r.settings = map[string]any{"name": r.key, "addrs": addrs, "urls": urls, "timeout_ms": 50_000}
	maps.Copy(r.settings, r.Client)
	r.steps(t, r.Steps)
}

func (r *scenarioRun) steps(t *testing.T, steps []sdkStep) {
	for i, s := range steps {
		var err error
		if s.Until == "" && s.Seen == nil && s.Used == nil {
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
		} else if s.Seen.First && slices.ContainsFunc(r.seen(s.Seen.Text), func(to *framework.Node) bool { return to != r.first }) {
			t.Fatalf("a request with %q did not go to the first address", s.Seen.Text)
		} else if n < s.Seen.Min {
			return fmt.Errorf("%d requests had %q, want %d", n, s.Seen.Text, s.Seen.Min)
		}
	case s.Left != nil:
		return r.left(t, s.Left[0], s.Left[1], s.Left[2])
	case s.Used != nil:
		return r.used(t, s.Used[0], s.Used[1], s.Used[2])
	case s.Command != nil:
		err := r.cluster.Leader().Client.Do(t.Context(), s.Command...).Err()
		for _, nd := range r.cluster.Nodes {
			r.cluster.AwaitCaughtUp(nd) // a follower may deny from older state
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
		r.cluster.Leader().Kill()
	case s.Fault != "":
		r.set(strings.TrimPrefix(s.Fault, "heal"))
	case s.Until == "first":
		before, denied := len(r.seen(r.key)), r.first.Client.InfoFields()["denied_local"]
		err := r.ask(t, s)
		if !slices.Equal(r.seen(r.key)[before:], []*framework.Node{r.first}) || r.first.Client.InfoFields()["denied_local"] == denied {
			return errors.New("the first address has not denied the call itself")
		}
		return err
	default:
		before := len(r.seen(r.key))
		err := r.ask(t, s)
		if s.Until == "leader" && !slices.Equal(r.seen(r.key)[before:], []*framework.Node{r.cluster.Leader()}) {
			return io.EOF
		}
		return err
	}
	return nil
}

func (r *scenarioRun) left(t *testing.T, key, limit, want any) error {
	reply, err := r.cluster.Leader().Client.Do(t.Context(), "RL.TAKE", key, limit, "PEEK").Int64Slice()
	if err == nil && float64(reply[2]) != want {
		err = fmt.Errorf("%d units of %s are left, want %v", reply[2], limit, want)
	}
	return err
}

// used checks what a policy has charged to a user, who must hold nothing.
func (r *scenarioRun) used(t *testing.T, policy, user, want any) error {
	page, err := r.cluster.Leader().Client.Do(t.Context(), "RL.USAGE", policy, fmt.Sprint("user=", user)).Slice()
	if err != nil {
		return err
	}
	var used, held int64
	for _, row := range page[1].([]any) {
		pairs := row.([]any)
		used += pairs[slices.Index(pairs, any("used"))+1].(int64)
		held += pairs[slices.Index(pairs, any("held"))+1].(int64)
	}
	if float64(used) != want || held != 0 {
		return fmt.Errorf("%d units of %s are used and %d held, want %v and 0", used, policy, held, want)
	}
	return nil
}

// scriptedProvider gives each answer once: a status, and optionally Retry-After or an object of headers.
func scriptedProvider(t *testing.T, answers [][]any) (url string, stop func()) {
	var mu sync.Mutex
	var resume time.Time
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Method != "GET" || r.URL.Path != "/" {
			t.Errorf("the provider got a request for another server: %s %s from %s", r.Method, r.URL, r.UserAgent())
			return
		}
		if len(answers) == 0 || time.Now().Before(resume) {
			t.Error("the provider got a request too many, or one during its pause")
			return
		}
		switch last := answers[0][len(answers[0])-1].(type) {
		case map[string]any:
			for name, value := range last {
				w.Header().Set(name, fmt.Sprint(value))
			}
		case float64:
			if len(answers[0]) > 1 {
				w.Header().Set("Retry-After", fmt.Sprint(last))
				resume = time.Now().Add(time.Duration(last) * time.Second)
			}
		}
		w.WriteHeader(int(answers[0][0].(float64)))
		answers = answers[1:]
	}))
	return server.URL, func() {
		server.Close()
		if len(answers) > 0 {
			t.Errorf("nobody asked for the provider's answers %v", answers)
		}
	}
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
	if s.Provider != nil {
		url, stop := scriptedProvider(t, s.Provider)
		defer stop()
		call["url"] = url
	}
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
	if rows, ok := got["rows"].([]any); ok {
		got["rows"] = float64(len(rows))
		flattenAnswer(got, "", rows)
	}
	if req.Method == "GET" {
		problem, _ := got["error"].(map[string]any)
		got = map[string]any{"status": float64(res.StatusCode), "code": problem["code"], "scope": problem["scope"], "body": string(body)}
		for name := range want {
			if value := res.Header.Get(name); value != "" {
				got[name] = value
			}
		}
	}
	for name, value := range want {
		if !answerMatches(got[name], value) {
			return fmt.Errorf("%s is %v, want %v: %s %s", name, got[name], value, res.Status, body)
		}
	}
	return nil
}

func answerMatches(got, want any) bool {
	text, _ := want.(string)
	if !strings.HasPrefix(text, "~") && !strings.HasPrefix(text, "!") {
		return got == want
	}
	return got != nil && regexp.MustCompile(text[1:]).MatchString(fmt.Sprint(got)) == (text[0] == '~')
}

// flattenAnswer stores the parts of value under names such as 0.limits.1.
func flattenAnswer(into map[string]any, path string, value any) {
	switch parts := value.(type) {
	case []any:
		for i, part := range parts {
			flattenAnswer(into, fmt.Sprint(path, i, "."), part)
		}
	case map[string]any:
		for name, part := range parts {
			flattenAnswer(into, path+name+".", part)
		}
	default:
		into[strings.TrimSuffix(path, ".")] = value
	}
}
