//go:build sdk

package sdk

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testenv"
)

// llmReply is a completion for OpenAI's client and a message for Anthropic's.
const llmReply = `{"choices": [{"message": {"content": "Hello"}}], "content": [{"type": "text", "text": "Hello"}]}`

type mockAnswer struct {
	status        int
	header, value string
}

// pageProvider gives its answers in turn, and repeats the last.
type pageProvider struct {
	mu       sync.Mutex
	answers  []mockAnswer
	requests int
}

func (p *pageProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	p.mu.Lock()
	defer p.mu.Unlock()
	answer := p.answers[min(p.requests, len(p.answers)-1)]
	p.requests++
	w.Header().Set("Content-Type", "application/json")
	if answer.header != "" {
		w.Header().Set(answer.header, answer.value)
	}
	w.WriteHeader(answer.status)
	if answer.status == http.StatusOK {
		io.WriteString(w, llmReply)
	} else {
		io.WriteString(w, `{"error": {"message": "from the provider"}}`)
	}
}

// restart sets the answers, and returns the number of requests since the last ones.
func (p *pageProvider) restart(answers []mockAnswer) (requests int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	requests, p.requests = p.requests, 0
	p.answers = answers
	return requests
}

type providerCase struct {
	name     string
	answers  []mockAnswer
	requests int
	prints   string // a regular expression; default: what the snippet says
}

// pageCases are run in order, on one node.
func pageCases(code string) []providerCase {
	served, refused := mockAnswer{status: 200}, mockAnswer{429, "retry-after-ms", "1"}
	switch {
	case strings.Contains(code, "pause=pause"):
		return []providerCase{
			{"served", []mockAnswer{served}, 1, ""},
			{"its own signal", []mockAnswer{{420, "x-should-retry", "false"}}, 1, "^420$"},
		}
	case !strings.Contains(code, "RateLimitError"):
		return []providerCase{{"served after a pause", []mockAnswer{refused, served}, 2, ""}}
	}
	const fromProvider = "^Try again later: .*from the provider"
	return []providerCase{
		{"served after an overload", []mockAnswer{{status: 529}, served}, 2, "^Hello$"},
		{"always refused", []mockAnswer{refused}, 5, fromProvider},
		{"the library retries a failure", []mockAnswer{{status: 500}, refused}, 3, fromProvider},
		{"a long pause", []mockAnswer{{429, "Retry-After", "900"}}, 1, fromProvider},
		{"denied during the pause", []mockAnswer{served}, 0, `^Try again later: .*limitd: denied \(rate\)`},
	}
}

// The snippets of docs/providers.md run with only their addresses changed, to those of a node and a mock.
func TestSDKProviderPage(t *testing.T) {
	t.Parallel()
	framework.NeedNodeJS(t, "examples/node")
	app := nodeApp(t)
	for _, library := range []string{"openai", "@anthropic-ai"} {
		installed, _ := filepath.Abs("../../examples/node/node_modules/" + library)
		if err := os.Symlink(installed, filepath.Join(app, "node_modules", library)); err != nil {
			t.Fatal(err)
		}
	}
	var running sync.WaitGroup // they mostly wait, so -parallel need not limit them
	defer running.Wait()
	start := func(name, program string, s pages.Snippet) {
		running.Go(func() { t.Run(name, func(t *testing.T) { testProviderSnippet(t, app, program, s) }) })
	}
	all := append(pages.Snippets(t, "providers.md"), pages.Snippets(t, "../examples/providers.md")...)
	if len(all) < 8 {
		t.Errorf("the pages have %d snippets", len(all))
	}
	for _, s := range all {
		name := s.Language + "-" + providerKey(s.Code)
		if !strings.Contains(s.Code, "httpx2") {
			start(name, map[string]string{"python": "python3-sdk", "js": "node22", "go": "go"}[s.Language], s)
			continue
		}
		start(name, "python3-providers", s)
		if strings.Contains(s.Code, "import openai") {
			s.Code = strings.ReplaceAll(s.Code, "httpx2", "httpx")
			start(name+"-httpx", "python3-sdk", s)
		}
	}
}

func providerKey(code string) string {
	return strings.Trim(regexp.MustCompile(`"(provider|openai|anthropic)"`).FindString(code), `"`)
}

func testProviderSnippet(t *testing.T, app, program string, s pages.Snippet) {
	program = testenv.Program(t, program)
	nd, provider := framework.StartPatientCluster(t, 1).Leader(), &pageProvider{}
	web := httptest.NewServer(provider)
	defer web.Close()
	code := strings.NewReplacer("127.0.0.1:6381", nd.Addr, "http://127.0.0.1:8381", web.URL,
		"https://api.openai.com", web.URL, "https://api.anthropic.com", web.URL).Replace(s.Code)
	if !strings.Contains(code, web.URL) || strings.Contains(code, "https://") {
		t.Fatalf("the snippet would not call the mock:\n%s", code)
	}
	command := []string{program, "-B", "-c", code}
	switch s.Language {
	case "js":
		command = []string{program, "--input-type=module", "-e", code}
	case "go":
		command = []string{filepath.Join(t.TempDir(), "snippet")}
		framework.MustRun(t, "../..", "go", "build", "-o", command[0], framework.TempFile(t, "main.go", code))
	}
	source, _ := filepath.Abs("../../sdk/python/src")
	for _, c := range pageCases(code) {
		provider.restart(c.answers)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Dir, cmd.Env = app, []string{"PYTHONPATH=" + source, "OPENAI_API_KEY=test", "ANTHROPIC_API_KEY=test"}
		var stderr strings.Builder
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		cancel()
		want := regexp.MustCompile(cmp.Or(c.prints, "^"+strings.Join(s.ExpectedOutput(), "\n")+"$"))
		requests := provider.restart(c.answers)
		if err != nil || requests != c.requests || !want.MatchString(strings.TrimSpace(string(out))) {
			t.Errorf("%s: %v after %d requests, want %d and %s\n%s%s", c.name, err, requests, c.requests, want, out, &stderr)
		}
	}
	if strings.Contains(code, "pause=pause") {
		reply, err := nd.Client.Do(t.Context(), "RL.PEEK", "provider", "45/1s,burst=1").Int64Slice()
		if err != nil || reply[3] < 5000 {
			t.Errorf("the function's pause was not shared: %v %v", reply, err)
		}
	}
}
