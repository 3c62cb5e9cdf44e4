//go:build streams

package llm

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

var (
	streamCount = flag.Int("streams", 1000, "the number of streams of TestStreams")
	streamSeed  = flag.Uint64("stream-seed", 1, "the seed of TestStreams; with an odd one the outage is a crash, and otherwise a freeze")
)

// send makes the request, and repeats it while it is refused before it reaches the provider.
func (s *plannedStream) send(t *testing.T, p *mockProvider, url string) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	delivered := sync.OnceFunc(func() { close(s.delivered) })
	defer delivered()
	leave := func() { p.locked(func() { s.hungUp = s.hungUp || ctx.Err() == nil; cancel() }) }
	p.locked(func() { s.called = func() {} })
	switch s.hangUp {
	case hangUpWhenCalled:
		p.locked(func() { s.called = leave })
	case hangUpSoon:
		defer time.AfterFunc(s.soon, leave).Stop()
	}
	for calls := 0; calls == 0 && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		req, _ := http.NewRequestWithContext(ctx, "POST", url+"/chat", strings.NewReader(`{"prompt":"`+s.name+`","max_tokens":1000}`))
		req.Header.Set("Authorization", "Bearer "+s.name)
		req.Header.Set("Content-Type", "application/json")
		req.Close = true
		res, err := http.DefaultClient.Do(req)
		if err == nil {
			s.read(res, delivered, leave)
		}
		p.locked(func() { calls = s.calls })
		if calls == 0 && ctx.Err() == nil && (err != nil || res.StatusCode != 429 && res.StatusCode != 503) {
			t.Errorf("%s at %s did not reach the provider, and was not refused either: %v %v", s.name, s.proxy, res, err)
			return
		}
	}
	if ctx.Err() == context.DeadlineExceeded {
		t.Errorf("%s at %s did not end", s.name, s.proxy)
	}
}

func (s *plannedStream) read(res *http.Response, delivered, leave func()) {
	defer res.Body.Close()
	s.status = res.StatusCode
	for word := make([]byte, len("word ")); res.StatusCode == 200; {
		if _, err := io.ReadFull(res.Body, word); err != nil {
			return
		}
		s.text += string(word)
		delivered()
		if s.hangUp == hangUpAfterWords && len(s.text) == s.wordsBeforeLeave*len(word) {
			leave()
		}
	}
}

// charges returns the kind of a stream that has ended, and what it may have cost.
func (s *plannedStream) charges() (string, []int) {
	switch {
	case s.calls == 0:
		return "left before the provider had it", []int{0, streamEstimate} // the request may have been on its way
	case s.failure == failAtOnce && s.hungUp:
		return "left while the provider refused it", []int{0, streamEstimate}
	case s.failure == failAtOnce:
		return "refused by the provider", []int{0}
	case s.failure == failMidway:
		return "broken off by the provider", []int{streamEstimate}
	case s.hungUp:
		return "left during the completion", []int{streamEstimate, s.actual}
	}
	return "complete", []int{s.actual}
}

// startProxies runs the LLM examples, and returns their URLs.
func startProxies(t *testing.T, env []string) (urls map[string]string, all []*framework.Process) {
	python, node22 := testenv.Program(t, "python3-sdk"), testenv.Program(t, "node22")
	framework.NeedNodeJS(t, "examples/node")
	framework.MustRun(t, "../../sdk/node", "npm", "run", "--silent", "prepare")
	source, _ := filepath.Abs("../../sdk/python/src")
	urls = map[string]string{}
	for name, command := range map[string][]string{
		"python": {python, "-B", "python/llm_proxy.py"},
		"openai": {node22, "--experimental-strip-types", "node/llm-openai.ts"},
		"ai":     {node22, "--experimental-strip-types", "node/llm-ai.ts"},
	} {
		address := framework.Addr(framework.ReservePorts(t, 1)[0])
		env := append(slices.Clone(env), "PORT="+framework.PortOf(address), "PYTHONPATH="+source)
		urls[name], all = "http://"+address, append(all, framework.LaunchProgram(t, command[0], env, "../../examples", name, command[1:]...))
	}
	for _, url := range urls {
		framework.AwaitHTTP(t, url, 404, "")
	}
	return urls, all
}

// tokensByTenant lists the rule tokens, or returns nil if the node does not answer.
func tokensByTenant(t *testing.T, nd *framework.Node) map[string]tokenUsage {
	out, _, code := framework.RunCLI(t, "usage", "llm", "tokens", "--format", "jsonl", "--addr", nd.Addr)
	if code != 0 {
		return nil
	}
	all := map[string]tokenUsage{}
	for line := range strings.Lines(out) {
		var row struct {
			Key        string
			Used, Held int
		}
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		all[strings.TrimPrefix(row.Key, "tenant=")] = tokenUsage{row.Used, row.Held}
	}
	return all
}

func outage(c *framework.Cluster, crash bool, d time.Duration) {
	signal := func(sig syscall.Signal) {
		for _, nd := range c.Nodes {
			nd.Cmd.Process.Signal(sig)
		}
	}
	if crash {
		for _, nd := range c.Nodes {
			nd.Kill()
		}
	} else {
		signal(syscall.SIGSTOP)
	}
	time.Sleep(d)
	signal(syscall.SIGCONT)
	c.StartAll()
}

// TestStreams sends streams through the LLM examples, with hang-ups, provider errors, a leader kill and an outage.
func TestStreams(t *testing.T) {
	c := framework.StartPatientCluster(t, 3)
	if err := c.Leader().Client.Do(t.Context(), "RL.POLICY", "SET", streamPolicy).Err(); err != nil {
		t.Fatal(err)
	}
	provider := &mockProvider{streams: map[string]*plannedStream{}, limit: streamPermits, active: map[net.Conn]bool{}}
	rng, queue, customers := rand.New(rand.NewPCG(*streamSeed, 0)), make(chan *plannedStream, *streamCount), map[string]string{}
	for n := range *streamCount {
		s := planStream(rng, n)
		s.proxy = []string{"python", "openai", "ai"}[n%3]
		provider.streams[s.name], customers[s.name] = s, s.name
		queue <- s
	}
	close(queue)
	server := httptest.NewServer(provider)
	defer server.Close()
	keys, _ := json.Marshal(customers)
	urls, proxies := startProxies(t, []string{
		"OPENAI_BASE_URL=" + server.URL, "OPENAI_API_KEY=mock", "CUSTOMERS=" + string(keys), "NO_PROXY=127.0.0.1",
		"LIMITD_ADDR=" + strings.Join([]string{c.Nodes[0].Addr, c.Nodes[1].Addr, c.Nodes[2].Addr}, ","),
	})

	var ended atomic.Int64
	var clients sync.WaitGroup
	defer clients.Wait()
	for range streamPermits + 4 {
		clients.Go(func() {
			for s := range queue {
				if !t.Failed() {
					s.send(t, provider, urls[s.proxy])
				}
				s.endedAt.Store(new(time.Now()))
				ended.Add(1)
			}
		})
	}
	// audit fails if a stream that ended long ago still has a hold, and reports whether any has one.
	audit := func() (held bool) {
		usage := tokensByTenant(t, c.Leader())
		for name, u := range usage {
			s := provider.streams[name]
			if at := s.endedAt.Load(); u.held > 0 && at != nil && time.Since(*at) > settleWithin {
				t.Fatalf("the hold of %s at %s is still live", name, s.proxy)
			}
			held = held || u.held > 0
		}
		return held || usage == nil
	}
	awaitEnded := func(percent int) {
		for next := time.Now(); ended.Load() < int64(*streamCount*percent/100); time.Sleep(5 * time.Millisecond) {
			if time.Now().After(next) {
				audit()
				next = time.Now().Add(2 * time.Second)
			}
		}
	}
	awaitEnded(30)
	c.Leader().Kill()
	awaitEnded(45)
	provider.saturate(t)
	c.StartAll()
	awaitEnded(60)
	outage(c, *streamSeed%2 == 1, 10*time.Second)
	awaitEnded(75)
	provider.saturate(t)
	awaitEnded(100)
	for audit() {
		time.Sleep(200 * time.Millisecond)
	}
	for _, p := range proxies {
		p.Cmd.Process.Signal(syscall.SIGTERM)
		p.Wait(time.Minute)
		if lost := regexp.MustCompile(`(?i).*commit.* lost.*|.*lost.* commit.*`).FindString(p.Out.String()); lost != "" {
			t.Errorf("%s: %s", p.Name, lost)
		}
	}
	checkStreams(t, provider, tokensByTenant(t, c.Leader()))
}

func checkStreams(t *testing.T, provider *mockProvider, usage map[string]tokenUsage) {
	provider.mu.Lock()
	defer provider.mu.Unlock()
	kinds := map[string]int{}
	for name, s := range provider.streams {
		kind, allowed := s.charges()
		kinds[kind]++
		if u := usage[name]; !slices.Contains(allowed, u.used) || u.held != 0 || s.calls > 1 {
			t.Errorf("%s at %s, %s after %d calls and %q: %d used and %d held, want one of %v", name, s.proxy, kind, s.calls, s.text, u.used, u.held, allowed)
		}
		if kind == "refused by the provider" && s.status != http.StatusBadGateway {
			t.Errorf("%s at %s, %s: the status is %d, want 502", name, s.proxy, kind, s.status)
		}
		if want := strings.Repeat("word ", s.words); kind == "complete" && s.text != want {
			t.Errorf("%s at %s delivered %q, want %q", name, s.proxy, s.text, want)
		}
	}
	if provider.overlap != streamPermits {
		t.Errorf("at most %d completions ran at once, want %d", provider.overlap, streamPermits)
	}
	if len(kinds) < 6 {
		t.Errorf("some kinds of stream did not occur")
	}
	t.Logf("%d streams, at most %d at once: %v", len(provider.streams), provider.overlap, kinds)
}
