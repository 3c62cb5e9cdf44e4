//go:build completions

package llm

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// The callback would wait for a report longer than awaitBill does, so these bills must not depend on that wait.
func TestLiteLLMProviderErrors(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	g.url, _ = startLiteLLM(t, strings.ReplaceAll(callbackConfig, "URL", g.providerURL),
		append(g.env(), "LIMITD_PASSWORD=secret", "LOGGING_WORKER_MAX_TIME_PER_COROUTINE=60", "LIMITD_HANG_UP_PAYS=estimate")...)
	var running sync.WaitGroup
	pays := func(route, model, prompt, more string, input, output int) {
		key := strings.NewReplacer("/", "-", " ", "-").Replace(route + " " + model + " " + prompt)
		running.Go(func() {
			t.Run(key, func(t *testing.T) {
				g.post(t, key, route, longFields(route, model, prompt)+`,"stream":true`+more)
				g.awaitBill(t, key, input, output)
			})
		})
	}

	// Before any output.
	for _, c := range []struct {
		route, model   string
		broken, failed int // the prompt, or 0 where LiteLLM reports a refusal
	}{
		{chatRoute, "m", 3, 0},
		{chatRoute, "claude", 3, 0},
		{"completions", "m", 0, 0},
		{"completions", "claude", 2, 0},
		{"messages", "m", 3, 3},
		{"messages", "claude", 3, 3},
		{"responses", "m", 2, 2},
		{"responses", "claude", 2, 0},
	} {
		pays(c.route, c.model, "ERROR", "", c.failed, 0)
		pays(c.route, c.model, "BREAK", "", c.broken, 0)
	}
	pays("responses", "m", "STATUS", "", 2, 0)
	pays("messages", "m", "STATUS", "", 3, 0)
	pays("messages", "retried", "STATUS", "", 3, 0)
	running.Wait()

	// LiteLLM's own count of a prompt lacks the tools.
	tools := `,"tools":[{"type":"function","function":{"name":"tool","description":"` + strings.Repeat("word", 997) + `"}}]`
	pays(chatRoute, "m", "MIDWAY  BREAK", tools, 1005, 3)
	pays(chatRoute, "claude", "MIDWAY  BREAK", tools, 20, 3) // this provider has counted them

	// LiteLLM reports none of these.
	pays("messages", "m", "MIDWAY STATUS", "", 5, 3)
	pays("messages", "m", "MIDWAY BREAK", "", 4, 3)
	pays("messages", "m", "MIDWAY CLOSE", "", 4, 3)

	// Neither an earlier attempt's error nor the caller's timeout makes a request cheap.
	pays("messages", "retried", "FAIL ONCE", "", 1, 76)
	pays("messages", "m", "EARLY", `,"timeout":1`, 3, 32000)
	pays("responses", "m", "EARLY", `,"timeout":1`, 2, 32000)

	// Nor does a caller's claim that the answer was cached.
	pays("completions", "m", "MIDWAY ERROR", `,"cache_hit":true`, 11, 3)
	pays("completions", "claude", "MIDWAY ERROR", `,"cache_hit":true`, 20, 3)
	pays(chatRoute, "claude", "BREAK 2", `,"cache_hit":true`, 3, 0)
	running.Wait()
}

func TestLiteLLMHangUpPaysEstimate(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	var proxy *framework.Process
	g.url, proxy = startLiteLLM(t, strings.ReplaceAll(callbackConfig, "URL", g.providerURL),
		append(g.env(), "LIMITD_PASSWORD=secret", "LIMITD_HANG_UP_PAYS=estimate")...)

	g.post(t, "complete", chatRoute, longFields(chatRoute, "m", "hi")+`,"stream":true`).want(t, 200, "[DONE]")
	g.awaitBill(t, "complete", 1, 76)
	g.hangUp(t, "above", chatRoute, chatFields("claude", "MIDWAY LEAVE", `"max_tokens":3,"stream":true`), 3)
	g.awaitBill(t, "above", 20, 3) // more than its estimate

	estimated := g.testCutStreams(t, true)
	log := proxy.Out.String()
	if strings.Count(log, "request paid its estimate") != estimated || !strings.Contains(log, fmt.Sprintf("reason=hang_up count=%d ", estimated)) {
		t.Errorf("the log does not count %d requests that paid their estimate", estimated)
	}
}

// Another callback runs before ours, and LiteLLM logs one request at a time, for at most 8 s.
func TestLiteLLMSlowLogger(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	config := strings.NewReplacer("URL", g.providerURL, "callbacks: [", "callbacks: [hooks.slow_logger, ").Replace(callbackConfig)
	var proxy *framework.Process
	g.url, proxy = startLiteLLM(t, config,
		append(g.env(), "LIMITD_PASSWORD=secret", "LOGGING_WORKER_CONCURRENCY=1", "LOGGING_WORKER_MAX_TIME_PER_COROUTINE=8")...)
	hello := longFields(chatRoute, "m", "hi")

	g.post(t, "slow-stream", chatRoute, hello+`,"stream":true`).want(t, 200, "word")
	g.awaitBill(t, "slow-stream", 1, 76)

	// LiteLLM never calls our callback for the first. The report of the last waits for 14 s in its queue,
	// and is needed to tell that the model is free.
	for _, key := range []string{"stuck", "slow"} {
		g.post(t, key, chatRoute, hello).want(t, 200, "word")
	}
	g.post(t, "queued", chatRoute, longFields(chatRoute, "free", "hi")).want(t, 200, "word")
	g.awaitUsage(t, "one-permit", "key_alias=queued", 0, 0)
	g.awaitUsage(t, "tokens", "key_alias=queued", 0, 32002)
	g.awaitBill(t, "stuck", 1, 76)
	g.awaitBill(t, "slow", 1, 76)
	g.awaitUsage(t, "tokens", "key_alias=queued", 77, 0)

	g.hangUp(t, "unreported", chatRoute, chatFields("m", "EARLY", `"max_tokens":100,"stream":true`), 0)
	g.awaitBill(t, "unreported", 3, 100)
	framework.Eventually(t, 20*time.Second, "only that request is logged", func() bool {
		log := proxy.Out.String()
		return strings.Count(log, "request paid its estimate") == 1 && strings.Contains(log, "count=1 key_alias='unreported'")
	})
}

// The first report blocks LiteLLM's queue for longer than the callback waits for any.
func TestLiteLLMBlockedLogger(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	config := strings.NewReplacer("URL", g.providerURL, "callbacks: [", "callbacks: [hooks.slow_logger, ").Replace(callbackConfig)
	g.url, _ = startLiteLLM(t, config,
		append(g.env(), "LIMITD_PASSWORD=secret", "LOGGING_WORKER_CONCURRENCY=1", "LOGGING_WORKER_MAX_TIME_PER_COROUTINE=600")...)
	g.post(t, "stuck", chatRoute, longFields(chatRoute, "m", "hi")).want(t, 200, "word")
	for key, route := range map[string]string{"chat": chatRoute, "messages": "messages", "responses": "responses"} {
		g.post(t, key, route, longFields(route, "m", "hi")).want(t, 200, "usage")
		g.awaitBill(t, key, 1, 76)
	}
}

// A prompt can ask the model to repeat itself, so the stream's end is the caller's choice.
func TestLiteLLMAbortsALoop(t *testing.T) {
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	g.url, _ = startLiteLLM(t, strings.ReplaceAll(callbackConfig, "URL", g.providerURL),
		append(g.env(), "LIMITD_PASSWORD=secret", "REPEATED_STREAMING_CHUNK_LIMIT=2", "LIMITD_HANG_UP_PAYS=estimate")...)
	g.post(t, "loop", chatRoute, longFields(chatRoute, "m", "MIDWAY WAIT")+`,"stream":true`).want(t, 200, "repeating the same chunk")
	g.awaitBill(t, "loop", 4, 32000)
}
