//go:build completions

package llm

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// Each answer of the routeProvider has 1 input and 76 output tokens, which cost 1 and 2 microdollars each.
const (
	routeTokens = 77
	routeCost   = 153
)

// routeProvider answers each API that the callback can estimate. Words in the prompt choose a fault.
type routeProvider struct {
	mu      sync.Mutex
	bodies  []string
	release chan struct{} // ends the requests that say STALL
}

func (p *routeProvider) received() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.bodies)
}

func (p *routeProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	data, _ := io.ReadAll(r.Body)
	body := string(data)
	var q struct {
		Model  string
		Stream bool
	}
	json.Unmarshal(data, &q)
	repeated := slices.Contains(p.received(), body)
	p.mu.Lock()
	p.bodies = append(p.bodies, body)
	p.mu.Unlock()
	if strings.Contains(body, "STALL") && !(strings.Contains(body, "THEN") && repeated) {
		select {
		case <-p.release:
		case <-r.Context().Done():
		}
	}
	if strings.Contains(body, "FALL BACK") && q.Model == "m" {
		http.Error(w, "{}", http.StatusInternalServerError)
		return
	}
	if strings.Contains(body, "FAIL") && !(strings.Contains(body, "ONCE") && repeated) {
		http.Error(w, "{}", http.StatusInternalServerError)
		return
	}

	const (
		chunk    = `{"id":"c","object":"chat.completion.chunk","created":1,"model":"m","choices":`
		message  = `{"id":"c","type":"message","role":"assistant","model":"m","content":[{"type":"text","text":"word"}],"stop_reason":"end_turn","usage":{"input_tokens":1,"output_tokens":76}}`
		response = `{"id":"r","object":"response","created_at":1,"model":"m","status":"completed","output":[],"usage":{"input_tokens":1,"output_tokens":76,"total_tokens":77}}`
	)
	document := completionDocument("word", routeTokens)
	word := chunk + `[{"index":0,"text":"word","delta":{"content":"word"}}]}`
	failure := `{"error":{"type":"server_error","message":"overloaded"}}`
	events := []string{chunk + `[{"index":0,"delta":{"content":"word"},"finish_reason":"stop"}]}`, chunk + `[],` + completionUsage(routeTokens) + `}`, "[DONE]"}
	var opening []string // the events before the first word
	switch r.URL.Path {
	case "/moderations":
		document = `{"id":"c","model":"m","results":[{"flagged":false,"categories":{},"category_scores":{},"category_applied_input_types":{}}]}`
	case "/responses/r", "/responses/r/cancel":
		document = response
		if r.Method == "DELETE" {
			document = `{"id":"r","object":"response","deleted":true}`
		}
	case "/responses/r/input_items":
		document = `{"object":"list","data":[]}`
	case "/completions":
		document = `{"id":"c","object":"text_completion","created":1,"model":"m","choices":[{"index":0,"text":"word","finish_reason":"stop"}],` + completionUsage(routeTokens) + `}`
		events[0] = chunk + `[{"index":0,"text":"word","finish_reason":"stop"}]}`
		if !strings.Contains(body, `"include_usage":true`) {
			events = slices.Delete(events, 1, 2)
		}
	case "/embeddings":
		document = `{"object":"list","model":"m","data":[{"object":"embedding","index":0,"embedding":[0.1]}],"usage":{"prompt_tokens":77,"total_tokens":77}}`
	case "/responses":
		document = response
		opening = []string{`{"type":"response.created","response":{"id":"r","object":"response","created_at":1,"model":"m","status":"in_progress","output":[]}}`}
		word = `{"type":"response.output_text.delta","item_id":"i","output_index":0,"content_index":0,"delta":"word"}`
		failure = `{"type":"error","error":{"type":"overloaded_error","message":"overloaded"}}`
		if strings.Contains(body, "STATUS") {
			failure = `{"type":"response.failed","response":{"id":"r","object":"response","created_at":1,"model":"m","status":"failed","output":[],"error":{"code":"server_error","message":"overloaded"}}}`
		}
		events = []string{`{"type":"response.completed","sequence_number":0,"response":` + response + `}`}
	case "/v1/messages":
		document = message
		opening = []string{
			`{"type":"message_start","message":{"id":"c","type":"message","role":"assistant","model":"m","content":[],"usage":{"input_tokens":20,"output_tokens":1}}}`,
			`{"type":"content_block_start","index":0,"content_block":{"type":"text","text":""}}`,
		}
		word = `{"type":"content_block_delta","index":0,"delta":{"type":"text_delta","text":"word"}}`
		failure = `{"type":"error","error":{"type":"overloaded_error","message":"Overloaded"}}`
		events = []string{
			`{"type":"message_start","message":` + message + `}`,
			`{"type":"message_delta","delta":{"stop_reason":"end_turn"},"usage":{"output_tokens":76}}`,
			`{"type":"message_stop"}`,
		}
	}
	if !q.Stream {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, document)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	send := func(event string) {
		var typed struct{ Type string }
		if json.Unmarshal([]byte(event), &typed) == nil && typed.Type != "" {
			fmt.Fprintf(w, "event: %s\n", typed.Type)
		}
		fmt.Fprintf(w, "data: %s\n\n", event)
		http.NewResponseController(w).Flush()
	}
	if strings.Contains(body, "EARLY") {
		http.NewResponseController(w).Flush()
		time.Sleep(3 * time.Second) // for the client to leave
		return
	}
	if strings.Contains(body, "MIDWAY") {
		time.Sleep(500 * time.Millisecond) // for the proxy's first keepalive
		for _, event := range opening {
			send(event)
		}
		for range 3 {
			send(word)
			time.Sleep(100 * time.Millisecond)
		}
	}
	switch {
	case strings.Contains(body, "BREAK"):
		http.NewResponseController(w).Flush()
		time.Sleep(3 * time.Second) // an error discards what the proxy has not read yet
		panic(http.ErrAbortHandler)
	case strings.Contains(body, "ERROR"), strings.Contains(body, "STATUS"):
		events = []string{failure}
	case strings.Contains(body, "CLOSE"):
		events = nil
	case strings.Contains(body, "MIDWAY"):
		time.Sleep(7 * time.Second) // for the client to leave, or to time out
	}
	for _, event := range events {
		send(event)
	}
}

// callbackRig is the real proxy between a node and a routeProvider.
type callbackRig struct {
	url         string
	providerURL string
	provider    *routeProvider
	cluster     *framework.Cluster
}

const callbackUsers = `requirepass = "admin"
[[user]]
name = "litellm"
password = "secret"
commands = ["limit"]
policies = ["litellm"]
`

func newCallbackRig(t *testing.T) *callbackRig {
	g := &callbackRig{provider: &routeProvider{release: make(chan struct{})}, cluster: framework.NewCluster(t, 1, callbackUsers+framework.PatientLimits)}
	server := httptest.NewServer(g.provider)
	t.Cleanup(server.Close)
	g.providerURL = server.URL
	g.startNode(t)
	return g
}

func (g *callbackRig) startNode(t *testing.T) {
	g.cluster.Start(g.cluster.Nodes[0])
	framework.Eventually(t, time.Minute, "the node has a leader", func() bool {
		_, code := g.cli(t, "cluster", "wait", "n1")
		return code == 0
	})
}

func (g *callbackRig) env() []string {
	return []string{"LIMITD_ADDR=" + g.cluster.Nodes[0].Addr, "LIMITD_USER=litellm", "OPENAI_BASE_URL=" + g.providerURL, "OPENAI_API_KEY=mock", shortLoggingTimeout}
}

func (g *callbackRig) cli(t *testing.T, args ...string) (string, int) {
	stdout, stderr, code := framework.RunCLI(t, append(args, "--addr", g.cluster.Nodes[0].Addr, "--password", "admin")...)
	return stdout + stderr, code
}

func (g *callbackRig) apply(t *testing.T, policy string) {
	t.Helper()
	out, code := g.cli(t, "policy", "apply", framework.TempFile(t, "policy.toml", policy))
	if code != 0 {
		t.Fatal(out)
	}
}

type proxyAnswer struct {
	status int
	header http.Header
	body   string
}

func (g *callbackRig) request(ctx context.Context, key, route, fields string) *http.Request {
	req, _ := http.NewRequestWithContext(ctx, "POST", g.url+path.Join("/v1", route), strings.NewReader("{"+fields+"}"))
	req.Header.Set("Authorization", "Bearer "+key)
	req.Header.Set("Content-Type", "application/json")
	return req
}

// post sends the fields of a JSON object. headers are names and values.
func (g *callbackRig) post(t *testing.T, key, route, fields string, headers ...string) proxyAnswer {
	req := g.request(t.Context(), key, route, fields)
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	res, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		t.Error(err)
		return proxyAnswer{}
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body)
	return proxyAnswer{res.StatusCode, res.Header, string(body)}
}

func (a proxyAnswer) want(t *testing.T, status int, text string) {
	t.Helper()
	if a.status != status || !strings.Contains(a.body, text) {
		t.Fatalf("got %d %s, want %d with %q", a.status, a.body, status, text)
	}
}

func (a proxyAnswer) wantDenial(t *testing.T, rule string) {
	t.Helper()
	a.want(t, 429, "limit")
	wait, _ := strconv.Atoi(a.header.Get("Retry-After"))
	if wait < 1 || !strings.Contains(a.header.Get("RateLimit"), rule) {
		t.Errorf("want Retry-After and the rule %s in %v", rule, a.header)
	}
}

// wantRefusal sends a request that must not reach the provider.
func (g *callbackRig) wantRefusal(t *testing.T, key, route, fields string, status int, text string) {
	t.Helper()
	before := len(g.provider.received())
	g.post(t, key, route, fields).want(t, status, text)
	if len(g.provider.received()) != before {
		t.Errorf("the provider got %s", fields)
	}
}

// awaitUsage waits until a rule has used and held these units for a caller.
func (g *callbackRig) awaitUsage(t *testing.T, rule, caller string, used, held int) {
	t.Helper()
	var out string
	ok := framework.Poll(20*time.Second, func() bool {
		var code int
		var row struct{ Used, Held int }
		out, code = g.cli(t, "usage", "litellm", rule, caller, "--format", "jsonl")
		json.Unmarshal([]byte(out), &row) // there is no row if nothing was used
		return code == 0 && row.Used == used && row.Held == held
	})
	if !ok {
		t.Fatalf("want %d used and %d held under %s for %s, got %s", used, held, rule, caller, out)
	}
}

// chatFields asks for a completion. With a prompt of up to 4 bytes, 2 tokens are estimated for it.
func chatFields(model, prompt, more string) string {
	return fmt.Sprintf(`"model":%q,"messages":[{"role":"user","content":%q}]`, model, prompt) + strings.TrimSuffix(","+more, ",")
}
