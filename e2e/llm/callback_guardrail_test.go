//go:build completions

package llm

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

// Each of these raises another kind of exception.
const guardrailConfig = `
guardrails:
  - guardrail_name: blocks
    litellm_params: { guardrail: generic_guardrail_api, mode: post_call, api_base: "%[1]s/blocks", api_key: mock }
  - guardrail_name: breaks
    litellm_params: { guardrail: generic_guardrail_api, mode: post_call, api_base: "%[1]s/breaks", api_key: mock }
  - guardrail_name: filter
    litellm_params: { guardrail: litellm_content_filter, mode: post_call, blocked_words: [{ keyword: word, action: BLOCK }] }
`

// The provider has done its work when a guardrail blocks the answer.
func TestLiteLLMGuardrails(t *testing.T) {
	judge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/breaks") {
			w.WriteHeader(http.StatusInternalServerError)
		}
		io.WriteString(w, `{"action":"BLOCKED","blocked_reason":"refused"}`)
	}))
	t.Cleanup(judge.Close)
	g := newCallbackRig(t)
	g.apply(t, callbackPolicy)
	config := strings.ReplaceAll(callbackConfig, "URL", g.providerURL) + fmt.Sprintf(guardrailConfig, judge.URL)
	g.url, _ = startLiteLLM(t, config, append(g.env(), "LIMITD_PASSWORD=secret")...)
	pays := func(guardrail, route, model, prompt, more string, input, output int) {
		key := strings.Join([]string{guardrail, strings.TrimSuffix(route, "/completions"), model, prompt}, "-")
		t.Run(key, func(t *testing.T) {
			answer := g.post(t, key, route, longFields(route, model, prompt)+fmt.Sprintf(`,"guardrails":[%q]`, guardrail)+more)
			if !regexp.MustCompile(`"error": ?{`).MatchString(answer.body) {
				t.Fatalf("the guardrail let %s pass", answer.body)
			}
			g.awaitBill(t, key, input, output)
		})
	}
	for _, guardrail := range []string{"blocks", "breaks", "filter"} {
		pays(guardrail, chatRoute, "m", "hi", "", 1, 76)
		for _, route := range []string{chatRoute, "completions", "messages", "responses"} {
			pays(guardrail, route, "claude", "hi", "", 1, 76)
		}
	}

	const stream = `,"stream":true`
	pays("blocks", chatRoute, "m", "end", stream, 1, 76)
	pays("blocks", "messages", "claude", "MIDWAY", stream, 1, 76) // this guardrail sees so short a stream only at its end
	pays("filter", chatRoute, "m", "MIDWAY", stream+`,"response":{"usage":{"input_tokens":1,"total_tokens":1}}`, 3, 32000)
}
