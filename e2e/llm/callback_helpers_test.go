//go:build completions

package llm

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// longFields asks a route for up to 32,000 tokens.
func longFields(route, model, prompt string) string {
	switch route {
	case "completions":
		return fmt.Sprintf(`"model":%q,"prompt":%q,"max_tokens":32000`, model, prompt)
	case "responses":
		return fmt.Sprintf(`"model":%q,"input":%q,"max_output_tokens":32000`, model, prompt)
	}
	return chatFields(model, prompt, `"max_tokens":32000`)
}

// awaitBill waits until a key has paid for these tokens, in both of its budgets.
func (g *callbackRig) awaitBill(t *testing.T, key string, input, output int) {
	t.Helper()
	g.awaitUsage(t, "tokens", "key_alias="+key, input+output, 0)
	g.awaitUsage(t, "spend", "key_alias="+key, input+2*output, 0)
}

// testCutStreams ends a stream after three words, in each way, on each route, and with both kinds of provider.
// It returns how many have paid their estimate.
func (g *callbackRig) testCutStreams(t *testing.T, hangUpPaysEstimate bool) (estimated int) {
	type bill struct{ input, output int }
	bills := map[string]bill{}
	var running sync.WaitGroup
	for _, c := range []struct {
		route, model string
		prompt       int  // as estimated
		broken, left bill // if nothing is counted, the estimate
	}{
		{chatRoute, "m", 4, bill{11, 3}, bill{12, 3}},
		{chatRoute, "claude", 4, bill{20, 3}, bill{20, 3}},
		{"completions", "m", 3, bill{11, 3}, bill{}},
		{"completions", "claude", 3, bill{20, 3}, bill{}},
		{"messages", "m", 4, bill{4, 3}, bill{12, 3}},
		{"messages", "claude", 4, bill{20, 3}, bill{20, 3}},
		{"responses", "m", 3, bill{3, 3}, bill{1, 76}}, // LiteLLM reads on after a hang-up
		{"responses", "claude", 3, bill{20, 3}, bill{20, 3}},
	} {
		for end, want := range map[string]bill{"ERROR": c.broken, "BREAK": c.broken, "WAIT": c.broken, "LEAVE": c.left} {
			callerEnds := end == "WAIT" || end == "LEAVE"
			if want == (bill{}) || (callerEnds && hangUpPaysEstimate) {
				want = bill{c.prompt, 32000}
				estimated++
			}
			key := strings.Join([]string{end, strings.TrimSuffix(c.route, "/completions"), c.model}, "-")
			bills[key] = want
			fields := longFields(c.route, c.model, "MIDWAY "+end) + `,"stream":true`
			running.Go(func() {
				switch end {
				case "LEAVE":
					g.hangUp(t, key, c.route, fields, 3)
				case "WAIT":
					g.post(t, key, c.route, fields+`,"timeout":4`)
				default:
					g.post(t, key, c.route, fields)
				}
			})
		}
		running.Wait()
	}
	for key, want := range bills {
		t.Run(key, func(t *testing.T) { g.awaitBill(t, key, want.input, want.output) })
	}
	return estimated
}

// testFreeCalls runs under the example's policy, after one completion. A fetched response has its usage again.
func (g *callbackRig) testFreeCalls(t *testing.T) {
	created := g.post(t, litellmMasterKey, "responses", `"model":"gpt-4o-mini","input":"hi"`)
	created.want(t, 200, "")
	var response struct{ ID string }
	json.Unmarshal([]byte(created.body), &response)
	g.awaitUsage(t, "user-spend", "user=default_user_id", 2*46, 0)

	policy := framework.ReadText(t, "../../examples/gateways/litellm-policy.toml")
	g.apply(t, strings.Replace(policy, "fixed:10000000/day", "fixed:50/day", 1)) // which is overdrawn
	defer g.apply(t, policy)
	g.post(t, litellmMasterKey, chatRoute, chatFields("gpt-4o-mini", "hi", `"max_tokens":1`)).wantDenial(t, "user-spend")
	g.sendFreeCalls(t, response.ID)

	g.apply(t, strings.ReplaceAll(policy, "unless =", "# unless =")) // the budgets now see these calls
	g.sendFreeCalls(t, response.ID)
}

func (g *callbackRig) sendFreeCalls(t *testing.T, response string) {
	g.post(t, litellmMasterKey, "moderations", `"model":"gpt-4o-mini","input":"hi"`).want(t, 200, "flagged")
	for _, c := range []struct{ method, suffix string }{{"GET", ""}, {"GET", "input_items"}, {"POST", "cancel"}, {"DELETE", ""}} {
		req := g.request(t.Context(), litellmMasterKey, path.Join("responses", response, c.suffix), "")
		req.Method = c.method
		res, err := (&http.Client{Timeout: time.Minute}).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body)
		res.Body.Close()
		if res.StatusCode != 200 {
			t.Errorf("%v: got %s %s", c, res.Status, body)
		}
	}
	framework.Eventually(t, 20*time.Second, "the calls are settled", func() bool {
		out, code := g.cli(t, "usage", "litellm", "key-requests", "--format", "jsonl")
		return code == 0 && strings.Count(out, `"held":`) == strings.Count(out, `"held":0`)
	})
	g.awaitUsage(t, "user-spend", "user=default_user_id", 2*46, 0)
}

const chatRoute = "chat/completions"

const callbackPolicy = `[policy.litellm]
on_expiry = "charge"
rule = [
	{ name = "tokens", by = "key_alias", limits = "log:100000/1h", cost = "tokens", charge = "commit" },
	{ name = "spend", by = "key_alias", unless = { key_alias = "tokens-only" }, limits = "log:1000000/1h", cost = "microdollars", charge = "commit" },
	{ name = "key", by = "key", when = { key_alias = "small-*" }, limits = "log:150/1h", cost = "tokens", charge = "commit" },
	{ name = "user", by = "user", missing = "skip", limits = "log:150/1h", cost = "tokens", charge = "commit" },
	{ name = "team", by = "team", missing = "skip", limits = "log:300/1h", cost = "microdollars", charge = "commit", reason = "quota" },
	{ name = "failures", by = "key_alias", when = { key_alias = "stream-*" }, limits = "log:10/1h", charge = "failure" },
	{ name = "one-permit", when = { key_alias = "queued" }, by = "key_alias", limits = "concurrent:1" },
	{ name = "permits", when = { key_alias = "same-id" }, limits = "concurrent:2" }]
exempt = { key_alias = "exempt", call = "image_generation" }`

// The proxy names a subclass that defines no hook, so each of these cases also shows that it still limits.
const callbackConfig = `
model_list:
  - { model_name: m, litellm_params: &m { model: openai/m, api_base: "URL", api_key: mock, input_cost_per_token: 0.000001, output_cost_per_token: 0.000002 } }
  - { model_name: limited, litellm_params: *m }
  - { model_name: retried, litellm_params: { <<: *m, num_retries: 1 } }
  - { model_name: to-unpriced, litellm_params: *m }
  - { model_name: to-wildcard, litellm_params: *m }
  - { model_name: to-free, litellm_params: *m }
  - { model_name: "openai/*", litellm_params: { model: "openai/*", api_base: "URL", api_key: mock } }
  - { model_name: known, litellm_params: { <<: *m, model: openai/known }, model_info: { max_output_tokens: 500 } }
  - { model_name: claude, litellm_params: { <<: *m, model: anthropic/m } }
  - { model_name: free, litellm_params: { <<: *m, model: openai/free, input_cost_per_token: 0, output_cost_per_token: 0 } }
  - { model_name: unpriced, litellm_params: { model: openai/unpriced, api_base: "URL", api_key: mock } }
  - { model_name: mixed, litellm_params: *m }
  - { model_name: mixed, litellm_params: { model: openai/unpriced, api_base: "URL", api_key: mock } }
litellm_settings: { callbacks: [hooks.subclass, hooks.guardrail] }
router_settings:
  num_retries: 0
  disable_cooldowns: true
  fallbacks: [{ limited: [m] }, { to-unpriced: [unpriced] }, { to-wildcard: [openai/unknown] }, { to-free: [free] }]
general_settings: { custom_auth: hooks.auth, master_key: os.environ/LITELLM_MASTER_KEY }
`

// hangUp leaves a stream after some words, or with none as soon as the provider has a prompt that says EARLY.
func (g *callbackRig) hangUp(t *testing.T, key, route, fields string, words int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if words == 0 {
		go func() {
			framework.Poll(time.Minute, func() bool { return strings.Contains(strings.Join(g.provider.received(), ""), "EARLY") })
			cancel()
		}()
	}
	res, err := http.DefaultClient.Do(g.request(ctx, key, route, fields))
	if err != nil {
		return
	}
	defer res.Body.Close()
	for lines := bufio.NewScanner(res.Body); lines.Scan(); {
		if strings.Contains(lines.Text(), "word") {
			words--
			if words <= 0 {
				return
			}
		}
	}
}
