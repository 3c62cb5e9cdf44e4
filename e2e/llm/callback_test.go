//go:build completions

package llm

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
)

// The files of docs/litellm.md work as they are, and the proxy admits nothing while it cannot check.
func TestLiteLLMExample(t *testing.T) {
	g := newCallbackRig(t)
	var proxy *framework.Process
	g.url, proxy = startLiteLLM(t, framework.ReadText(t, "../../examples/gateways/litellm.yaml"), append(g.env(), "LIMITD_PASSWORD_FILE="+framework.TempFile(t, "password", "secret\n"))...)
	hello := chatFields("gpt-4o-mini", "hi", "")

	g.wantRefusal(t, litellmMasterKey, chatRoute, hello, 503, "could not be checked") // no policy
	framework.Eventually(t, 20*time.Second, "the proxy logs the cause", func() bool { return strings.Contains(proxy.Out.String(), "rate limit call failed") })
	g.apply(t, framework.ReadText(t, "../../examples/gateways/litellm-policy.toml"))
	g.post(t, litellmMasterKey, chatRoute, hello).want(t, 200, "word")
	g.awaitUsage(t, "user-spend", "user=default_user_id", 46, 0) // at LiteLLM's price for the model
	g.post(t, litellmMasterKey, chatRoute, chatFields("gpt-4o-mini", "hi", `"n":20`)).wantDenial(t, "key-tokens")
	g.testFreeCalls(t)

	g.cluster.Nodes[0].Kill()
	g.wantRefusal(t, litellmMasterKey, chatRoute, hello, 503, "could not be checked")

	config := framework.ReadText(t, g.cluster.ConfigFile)
	restart := func(password string) {
		if err := os.WriteFile(g.cluster.ConfigFile, []byte(strings.Replace(config, "secret", password, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		g.startNode(t)
	}
	restart("another")
	g.wantRefusal(t, litellmMasterKey, chatRoute, hello, 503, "could not be checked")
	g.cluster.Nodes[0].Kill()
	restart("secret")
	framework.Eventually(t, time.Minute, "the proxy logs in again", func() bool { return g.post(t, litellmMasterKey, chatRoute, hello).status == 200 })
}

func TestLiteLLMSubclassOfTheManual(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, `policy.litellm.rule = [{ name = "trial", by = "key", when = { plan = "trial" }, limits = "log:1/1h" }]`)
	blocks := pages.Snippets(t, "../examples/gateways/README.md")
	tiers := framework.TempFile(t, "tiers.py", blocks[slices.IndexFunc(blocks, func(s pages.Snippet) bool { return s.Language == "python" })].Code)
	source, _ := filepath.Abs("../../sdk/python/src")
	hooks, _ := filepath.Abs("testdata/litellm")
	config := strings.NewReplacer("URL", g.providerURL, "hooks.subclass, hooks.guardrail", "tiers.budgets").Replace(callbackConfig)
	g.url, _ = startLiteLLM(t, config, append(g.env(), "LIMITD_PASSWORD=secret", "PYTHONPATH="+source+":"+hooks+":"+filepath.Dir(tiers))...)
	hello := chatFields("m", "hi", `"max_tokens":100`)
	for _, key := range []string{"trial", "no-plan", "no-plan"} {
		g.post(t, key, chatRoute, hello).want(t, 200, "word")
	}
	g.post(t, "trial", chatRoute, hello).wantDenial(t, "trial")
}

func TestLiteLLMDoesNotStartWithBadSettings(t *testing.T) {
	for want, env := range map[string][]string{
		"LIMITD_ADDR is not set":       nil,
		"LIMITD_HANG_UP_PAYS is 'all'": {"LIMITD_ADDR=" + framework.Addr(framework.ReservePorts(t, 1)[0]), "LIMITD_HANG_UP_PAYS=all"},
	} {
		_, p := launchLiteLLM(t, "litellm_settings: { callbacks: limitd.litellm.budgets }", env...)
		code := p.Wait(3 * time.Minute)
		if code == 0 || !strings.Contains(p.Out.String(), want) {
			t.Errorf("the proxy ended with code %d, want a failure with %q", code, want)
		}
	}
}

func TestLiteLLMCallback(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	g.url, _ = startLiteLLM(t, strings.ReplaceAll(callbackConfig, "URL", g.providerURL), append(g.env(), "LIMITD_PASSWORD=secret")...)
	const hundred = `"max_tokens":100`
	hello := chatFields("m", "hi", hundred)

	t.Run("budgets", func(t *testing.T) {
		hashed := fmt.Sprintf("key=%x", sha256.Sum256([]byte("small-1")))
		for _, c := range []struct {
			rule, first, caller, denied, admitted string
			used                                  int
		}{
			{"key", "small-1", hashed, "small-1", "small-2", routeTokens},
			{"user", "a/ann", "user=ann", "b/ann", "b/bob", routeTokens},
			{"team", "c/cy/red", "team=red", "d/di/red", "d/di/blue", routeCost},
		} {
			g.post(t, c.first, chatRoute, hello).want(t, 200, "word")
			g.awaitUsage(t, c.rule, c.caller, c.used, 0)
			g.post(t, c.denied, chatRoute, hello).wantDenial(t, c.rule)
			g.post(t, c.admitted, chatRoute, hello).want(t, 200, "word")
		}
		out, code := g.cli(t, "ban", "add", "litellm", "user=eve", "--for", "1h")
		if code != 0 {
			t.Fatal(out)
		}
		g.wantRefusal(t, "e/eve", chatRoute, hello, 403, "banned")
	})

	t.Run("routes", func(t *testing.T) {
		for i, c := range []struct {
			route, fields string
			cost          int
		}{
			{chatRoute, hello, routeCost},
			{chatRoute, hello + `,"stream":true`, routeCost},
			{chatRoute, hello + `,"stream":true,"stream_options":{"include_usage":false}`, routeCost},
			{chatRoute, hello + `,"no-log":true`, routeCost},
			{chatRoute, chatFields("free", "hi", hundred), 0},
			{"completions", `"model":"m","prompt":"hi",` + hundred, routeCost},
			{"completions", `"model":"m","prompt":"hi","stream":true,"stream_options":{"include_usage":true},` + hundred, routeCost},
			{"embeddings", `"model":"m","input":"hi"`, routeTokens},
			{"messages", chatFields("claude", "hi", hundred), routeCost},
			{"messages", chatFields("claude", "hi", hundred+`,"stream":true`), routeCost},
			{"responses", `"model":"m","input":"hi","max_output_tokens":100`, routeCost},
			{"responses", `"model":"m","input":"hi","max_output_tokens":100,"stream":true`, routeCost},
		} {
			t.Run(c.route, func(t *testing.T) {
				key := fmt.Sprint("route-", i)
				g.post(t, key, c.route, c.fields).want(t, 200, "")
				g.awaitUsage(t, "tokens", "key_alias="+key, routeTokens, 0)
				g.awaitUsage(t, "spend", "key_alias="+key, c.cost, 0)
				large := strings.Replace(c.fields, `"hi"`, strconv.Quote(strings.Repeat("word", 200)), 1)
				g.post(t, "small-route", c.route, large).wantDenial(t, "key")
			})
		}
	})

	t.Run("nothing is added", func(t *testing.T) {
		g.post(t, "plain", chatRoute, hello).want(t, 200, "word")
		bodies := g.provider.received()
		var sent map[string]any
		json.Unmarshal([]byte(bodies[len(bodies)-1]), &sent)
		if len(sent) != 3 {
			t.Errorf("the provider got %v, want only model, messages and max_tokens", sent)
		}
	})

	t.Run("without an estimate", func(t *testing.T) {
		const image = `"model":"m","prompt":"a cat"`
		g.wantRefusal(t, "k", chatRoute, chatFields("unpriced", "hi", hundred), 400, "has no price")
		g.wantRefusal(t, "k", chatRoute, chatFields("mixed", "hi", hundred), 400, "has no price")
		g.wantRefusal(t, "k", chatRoute, chatFields("m", "hi", ""), 400, "set max_tokens")
		g.wantRefusal(t, "k", chatRoute, chatFields("m", "hi", `"max_tokens":-1`), 400, "set max_tokens")
		g.wantRefusal(t, "k", chatRoute, chatFields("unlisted", "hi", hundred), 400, "model_list")
		g.wantRefusal(t, "k", "images/generations", image, 400, "image_generation cannot be estimated")
		g.wantRefusal(t, "k", "audio/speech", `"model":"m","input":"hi","voice":"alloy"`, 400, "cannot be estimated")
		g.wantRefusal(t, "k", "../openai/v1/chat/completions", hello, 400, "pass_through_endpoint cannot be estimated")
		for _, fields := range []string{hello, hello + `,"stream":true`} {
			// After a large body, a server can start the connection's next request in this one's context.
			g.post(t, "large", chatRoute, hello+strings.Repeat(" ", 4<<20)).want(t, 200, "word")
			g.wantRefusal(t, "k", "../queue/chat/completions", fields+`,"priority":0`, 400, "cannot be rate limited")
		}

		g.post(t, "tokens-only", chatRoute, chatFields("unpriced", "hi", hundred)).want(t, 200, "word")
		g.awaitUsage(t, "tokens", "key_alias=tokens-only", routeTokens, 0)
		before := len(g.provider.received())
		g.post(t, "exempt", "images/generations", image)
		if len(g.provider.received()) == before {
			t.Error("an exempt call did not reach the provider")
		}
	})

	// A request that times out pays its estimate, which shows what that is.
	t.Run("estimates", func(t *testing.T) {
		picture := `{"type":"image_url","image_url":{"url":"data:image/png;base64,` + strings.Repeat("A", 1<<20) + `"}}`
		for i, c := range []struct {
			fields         string
			prompt, output int
		}{
			{chatFields("m", "STALL", hundred), 3, 100},
			{chatFields("known", "STALL", ""), 3, 500},
			{chatFields("m", "STALL", hundred+`,"n":3`), 3, 300},
			{chatFields("m", "STALL", hundred+`,"extra_body":{"max_tokens":200}`), 3, 200},
			{`"model":"m","messages":[{"role":"user","content":[{"type":"text","text":"STALL"},` + picture + `]}],` + hundred, 1506, 100},
		} {
			key := fmt.Sprint("estimate-", i)
			g.post(t, key, chatRoute, c.fields+`,"timeout":1`).want(t, 408, "")
			g.awaitUsage(t, "tokens", "key_alias="+key, c.prompt+c.output, 0)
			g.awaitUsage(t, "spend", "key_alias="+key, c.prompt+2*c.output, 0)
		}
	})

	t.Run("failures", func(t *testing.T) {
		for _, c := range []struct {
			key, fields    string
			status, tokens int
		}{
			{"refused", chatFields("m", "FAIL", hundred), 500, 0},
			{"retried", chatFields("retried", "FAIL ONCE", hundred), 200, routeTokens},
			{"timed-out-first", chatFields("retried", "STALL THEN FAIL", hundred+`,"timeout":1`), 500, 105},
			{"nested", hello, 200, routeTokens},
			{"rejected-before", hello, 400, 0},
		} {
			g.post(t, c.key, chatRoute, c.fields).want(t, c.status, "")
			g.awaitUsage(t, "tokens", "key_alias="+c.key, c.tokens, 0)
		}

		// Either hook can come first, so it pays the provider's figure or its estimate.
		g.post(t, "rejected-after", chatRoute, chatFields("m", "hi", `"max_tokens":75`)).want(t, 400, "a bad answer")
		g.awaitUsage(t, "tokens", "key_alias=rejected-after", routeTokens, 0)
	})

	t.Run("streams", g.testStreams)
	t.Run("streams that end early", func(t *testing.T) { g.testCutStreams(t, false) })

	t.Run("a caller cannot report its own usage", func(t *testing.T) {
		const own = `,"stream":true,"cache_hit":true,"response_cost":0.000001,"combined_usage_object":{"total_tokens":1},` +
			`"standard_logging_object":{"status":"success","prompt_tokens":1,"total_tokens":1}`
		for _, model := range []string{"m", "claude"} {
			g.hangUp(t, "own-usage-"+model, "completions", longFields("completions", model, "MIDWAY LEAVE")+own, 3)
			g.awaitBill(t, "own-usage-"+model, 3, 32000)
		}
	})

	t.Run("a text stream without usage", func(t *testing.T) {
		g.post(t, "no-usage", "completions", `"model":"m","prompt":"hi","stream":true,`+hundred).want(t, 200, "word")
		g.awaitUsage(t, "tokens", "key_alias=no-usage", 101, 0)
	})

	t.Run("a caller's routing", func(t *testing.T) {
		for _, option := range []string{
			`"fallbacks":[{"model":"unpriced","timeout":30}]`,
			`"context_window_fallbacks":[{"m":["unpriced"]}]`,
			`"context_window_fallback_dict":{"m":"unpriced"}`,
			`"content_policy_fallbacks":[{"m":["unpriced"]}]`,
			`"router_settings_override":{"num_retries":4}`,
			`"num_retries":4`,
			`"num_retries":"4"`,
			`"max_retries":4`,
			`"retry_policy":{"TimeoutErrorRetries":4}`,
			`"model_group_retry_policy":{"m":{"TimeoutErrorRetries":4}}`,
			`"deployment_id":"another"`,
		} {
			name := strings.Split(option, `"`)[1]
			for _, route := range []string{chatRoute, "completions", "embeddings", "messages", "responses"} {
				g.wantRefusal(t, "router", route, hello+`,"prompt":"hi","input":"hi",`+option, 400, "cannot set "+name)
			}
		}
		g.post(t, "router", chatRoute, hello, "X-Litellm-Num-Retries", "4").want(t, 400, "cannot set num_retries")
		g.wantRefusal(t, "router", chatRoute, chatFields("openai/gpt-4o-mini,unpriced", "hi", hundred), 400, "a list of models")
		g.wantRefusal(t, "router", "../openai/deployments/m,unpriced/chat/completions", hello, 400, "a list of models")
		g.post(t, "router", chatRoute, hello+`,"num_retries":0,"fallbacks":[]`).want(t, 200, "word")
		g.awaitUsage(t, "tokens", "key_alias=router", routeTokens, 0)

		before := len(g.provider.received())
		g.post(t, "null", chatRoute, chatFields("m", "FAIL", hundred+`,"num_retries":null,"max_retries":null`)).want(t, 500, "")
		attempts := len(g.provider.received()) - before
		if attempts != 1 {
			t.Errorf("the provider got %d attempts, want 1", attempts)
		}
	})

	t.Run("the operator's fallbacks", func(t *testing.T) {
		const estimate = 4 + 2*100
		for model, cost := range map[string]int{"to-unpriced": estimate, "to-wildcard": estimate, "to-free": 0} {
			for _, stream := range []bool{false, true} {
				key := fmt.Sprint(model, "-", stream)
				g.post(t, key, chatRoute, chatFields(model, "FALL BACK", fmt.Sprint(hundred, `,"stream":`, stream))).want(t, 200, "word")
				g.awaitUsage(t, "tokens", "key_alias="+key, routeTokens, 0)
				g.awaitUsage(t, "spend", "key_alias="+key, cost, 0)
			}
		}
		g.post(t, "own-settings", chatRoute, chatFields("m", "FALL BACK", hundred)).want(t, 200, "word")
		g.awaitUsage(t, "spend", "key_alias=own-settings", estimate, 0)
	})

	t.Run("health checks are not refused", func(t *testing.T) {
		before := len(g.provider.received())
		req, _ := http.NewRequestWithContext(t.Context(), "GET", g.url+"/health?model=known", nil)
		req.Header.Set("Authorization", "Bearer k")
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		if len(g.provider.received()) == before {
			t.Errorf("the check did not reach the provider: %s", res.Status)
		}
	})

	t.Run("fallback after LiteLLM's own limit", func(t *testing.T) {
		for range 3 {
			g.post(t, "fallback", chatRoute, chatFields("limited", "hi", hundred)).want(t, 200, "word")
		}
		g.awaitUsage(t, "tokens", "key_alias=fallback", 3*routeTokens, 0)
	})

	t.Run("a caller's call ID names no hold", func(t *testing.T) {
		send := func(prompt string) proxyAnswer {
			return g.post(t, "same-id", chatRoute, chatFields("m", prompt, hundred+`,"litellm_call_id":"mine"`), "X-Litellm-Call-Id", "mine")
		}
		var running sync.WaitGroup
		defer running.Wait()
		release := sync.OnceFunc(func() { close(g.provider.release) })
		defer release()
		running.Go(func() { send("STALL") })
		g.awaitUsage(t, "tokens", "key_alias=same-id", 0, 103)
		send("FAIL").want(t, 500, "") // which cancels only its own hold
		running.Go(func() { send("STALL") })
		g.awaitUsage(t, "tokens", "key_alias=same-id", 0, 206)
		send("hi").wantDenial(t, "permits")
		release()
		g.awaitUsage(t, "tokens", "key_alias=same-id", 2*routeTokens, 0)
	})
}

// With keepalives, LiteLLM runs the pre-call hook in a task that ends before the stream does.
func TestLiteLLMCallbackWithKeepalives(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	config := strings.NewReplacer(
		"URL", g.providerURL,
		"litellm_settings: {", "litellm_settings: { sse_keepalive_ping_interval_seconds: 0.2,",
		"general_settings: {", "general_settings: { always_include_stream_usage: true,",
	).Replace(callbackConfig)
	g.url, _ = startLiteLLM(t, config, append(g.env(), "LIMITD_PASSWORD=secret")...)
	g.testStreams(t)

	g.post(t, "usage", "completions", `"model":"m","prompt":"hi","stream":true,"max_tokens":100`).want(t, 200, "word")
	g.awaitUsage(t, "tokens", "key_alias=usage", routeTokens, 0)
}

// testStreams ends streams in the ways after which LiteLLM may call no hook. Their holds would last 15 minutes.
func (g *callbackRig) testStreams(t *testing.T) {
	const stream = `"max_tokens":100,"stream":true`
	var running sync.WaitGroup
	running.Go(func() { g.post(t, "stream-long", chatRoute, chatFields("m", "MIDWAY", stream)) })
	running.Go(func() { g.post(t, "stream-break", "messages", chatFields("m", "MIDWAY BREAK", stream)) })
	running.Go(func() { g.post(t, "stream-error", "messages", chatFields("m", "MIDWAY ERROR", stream)) })
	running.Go(func() { g.hangUp(t, "stream-left", "completions", `"model":"m","prompt":"MIDWAY LEAVE",`+stream, 2) })
	running.Go(func() { g.hangUp(t, "stream-early", chatRoute, chatFields("m", "EARLY", stream), 0) })
	running.Wait()

	g.awaitUsage(t, "tokens", "key_alias=stream-long", routeTokens, 0)
	g.awaitUsage(t, "failures", "key_alias=stream-long", 0, 0)
	for key, tokens := range map[string]int{"stream-break": 7, "stream-error": 7, "stream-left": 103, "stream-early": 103} {
		g.awaitUsage(t, "tokens", "key_alias="+key, tokens, 0)
		g.awaitUsage(t, "failures", "key_alias="+key, 1, 0)
	}
}
