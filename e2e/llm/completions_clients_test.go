//go:build completions

package llm

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
	"limitd/internal/testutil/testenv"
)

// The quota is a log, because a fixed day's wait is short just before midnight.
const clientsPolicy = `[policy.llm]
	on_expiry = "charge"
	rule = [
		{ name = "permits", by = "TENANT", limits = "concurrent:20" },
		{ name = "daily", by = "TENANT", when = { TENANT = "daily-*" }, limits = "log:1/1d", reason = "quota" },
		{ name = "small", by = "TENANT", when = { TENANT = "small-*" }, limits = "token:50/1s", cost = "tokens", charge = "commit" }]`

// testOpenAIClients shows what the real clients for Python and Node make of a gateway's denials.
func testOpenAIClients(t *testing.T, gateway completionGateway) {
	framework.NeedNodeJS(t, "examples/node")
	clients := map[string][]string{
		"python": {litellmProgram(t, "python"), "burst.py"},
		"node":   {testenv.Program(t, "node22"), "--experimental-strip-types", "burst.mts"},
	}
	var stall sync.RWMutex
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stall.RLock()
		defer stall.RUnlock()
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, completionDocument("word", routeTokens))
	}))
	t.Cleanup(provider.Close)
	c := newCompletionCluster(t)
	url, _ := gateway.start(t, c, provider.URL)
	policy := strings.ReplaceAll(clientsPolicy, "TENANT", gateway.terms().tenantAttribute)
	err := c.Leader().Client.Do(t.Context(), "RL.POLICY", "SET", policy).Err()
	if err != nil {
		t.Fatal(err)
	}

	for name, command := range clients {
		t.Run(name, func(t *testing.T) {
			start := func(tenant string, count int) *framework.Process {
				args := slices.Concat([]string{"-i"}, command, []string{url + "/v1", tenant + "-" + name, fmt.Sprint(count)})
				return framework.LaunchProgram(t, "env", nil, "testdata/litellm", name, args...)
			}
			finish := func(p *framework.Process, result string, count int) string {
				t.Helper()
				code := p.Wait(time.Minute)
				out := p.Out.String()
				if code != 0 || strings.Count(out, result) != count {
					t.Fatalf("want %q %d times, got code %d and:\n%s", result, count, code, out)
				}
				return out
			}

			finish(start("daily", 1), "completed", 1)
			for _, tenant := range []string{"daily", "small"} {
				out := finish(start(tenant, 1), "gave up", 1)
				if strings.Count(out, "response 429") != 1 {
					t.Errorf("%s: want no retry, got:\n%s", tenant, out)
				}
			}

			stall.Lock()
			release := sync.OnceFunc(stall.Unlock)
			defer release()
			burst := start("burst", 22)
			framework.Eventually(t, time.Minute, "two requests are denied", func() bool { return strings.Count(burst.Out.String(), "response 429") >= 2 })
			denied := time.Now()
			release()
			out := finish(burst, "completed", 22)
			denials := strings.Count(out, "response 429")
			if strings.Count(out, "response 429 wait=1\n") != denials {
				t.Errorf("want each denial to wait 1 s, got:\n%s", out)
			}
			t.Logf("the burst had %d denials, and ended %v after the second", denials, time.Since(denied))
		})
	}
}

func TestCompletionsOfOpenAIClientsThroughLiteLLM(t *testing.T) {
	testOpenAIClients(t, litellmGateway{})
}

func TestCompletionsOfOpenAIClientsThroughEnvoy(t *testing.T) {
	litellmProgram(t, "python") // installs the client while there is a network
	envoy.InOwnNetwork(t, func(t *testing.T) { testOpenAIClients(t, envoyGateway{}) })
}
