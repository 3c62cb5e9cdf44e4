//go:build deploy

package gateways

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
)

func TestDeployEnvoyStopsFutileRetries(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, completions(t, nil))
		cases := []struct {
			tenant, limit string
			admitted      int
			want          string
		}{
			{"minute", "log:8000/60s", 1, `[]`},
			{"longer", "log:8000/90s", 1, `["false"]`},
			{"never", "log:7999/1s", 0, `["false"]`},
		}
		var document, credentials string
		for _, tc := range cases {
			document += fmt.Sprintf(`[[policy.tokens.rule]]
name = %[1]q
when = { tenant = %[1]q }
limits = %[2]q
cost = "tokens"
`, tc.tenant, tc.limit)
			credentials += fmt.Sprintf("{ client: %[1]s, key: %[1]s }, ", tc.tenant)
		}
		startBehindEnvoy(t, framework.PatientLimits, document)
		edit := strings.NewReplacer("credentials: [", "credentials: ["+credentials, "timeout: 1.5s", "timeout: 5s")
		envoy.Start(t, edit.Replace(framework.ReadText(t, "../../examples/gateways/envoy-llm.yaml")))
		for _, tc := range cases {
			expect := func(status int, want string) {
				header := wantStatus(t, status, chatPath, "stream", "Authorization", "Bearer "+tc.tenant)
				got := fmt.Sprintf("%q", header.Values("X-Should-Retry"))
				if got != want {
					t.Errorf("%s: status %d has x-should-retry %s, want %s", tc.tenant, status, got, want)
				}
			}
			for range tc.admitted {
				expect(200, `[]`)
			}
			expect(429, tc.want)
		}
	})
}

// echoProvider answers with the request's body, which is JSON or a stream of events.
func echoProvider(t *testing.T) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization")+r.Header.Get("X-Api-Key") != "" {
			t.Errorf("the provider got the tenant's key: %v", r.Header)
		}
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		if strings.HasPrefix(string(body), "event:") {
			w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
		}
		w.Write(body)
	}
}

func TestDeployEnvoyPaysTheUsageOfEachAPI(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		serveApp(t, echoProvider(t))
		c := startBehindEnvoy(t, framework.PatientLimits, strings.Replace(framework.ReadText(t, "../../examples/gateways/envoy-holds.toml"), "fixed:1000000/day", "sliding:1000000000/30d", 1))
		envoy := envoy.Start(t, strings.Replace(framework.ReadText(t, "../../examples/gateways/envoy-llm.yaml"), "timeout: 1.5s", "timeout: 5s", 1))

		event := func(kind, fields string) string {
			return fmt.Sprintf("event: %s\ndata: {\"type\": %[1]q, %s}\n\n", kind, fields)
		}
		const (
			responses = "/v1/responses"
			messages  = "/v1/messages"
			estimate  = 8000
			total     = `"usage": {"input_tokens": 50, "input_tokens_details": {"cached_tokens": 40}, "output_tokens": 7, "total_tokens": 57}`
			parts     = `"usage": {"input_tokens": 20, "cache_creation_input_tokens": 300, "cache_read_input_tokens": 4000, "output_tokens": 1}`
			noCache   = `"cache_creation_input_tokens": null, "cache_read_input_tokens": null`
		)
		created := event("response.created", `"response": {"usage": null}`)
		started := event("message_start", `"message": {`+parts+`}`) + event("content_block_delta", `"delta": {"text": "Hi"}`)
		delta := func(usage string) string { return event("message_delta", `"usage": {`+usage+`}`) }
		billed := 0
		for _, tc := range []struct {
			name, path, answer string
			want               int
		}{
			{"a response", responses, `{` + total + `}`, 57},
			{"in the background", responses, `{"status": "queued", "usage": null}`, estimate},
			{"streamed", responses, created + event("response.completed", `"response": {`+total+`}`), 57},
			{"cut short", responses, created + event("response.incomplete", `"response": {`+total+`}`), 57},
			{"a long last event", responses, created + event("response.completed", `"response": {"output": ["`+strings.Repeat("a", 2<<20)+`"], `+total+`}`), 57},
			{"no last event", responses, created, estimate},

			{"a message", messages, `{` + parts + `}`, 4321},
			{"a query", messages + "?beta=true", `{"usage": {"input_tokens": 20, "output_tokens": 5}}`, 25},
			{"null parts", messages, `{"usage": {"input_tokens": 20, "output_tokens": 5, ` + noCache + `}}`, 25},
			{"seven digits", messages, `{"usage": {"input_tokens": 1234560, "output_tokens": 7}}`, 1234567},
			{"streamed", messages, started + delta(`"output_tokens": 9`), 4329},
			{"null updates", messages, started + delta(`"input_tokens": null, "output_tokens": 9, `+noCache), 4329},
			{"cumulative updates", messages, started + delta(`"output_tokens": 3`) +
				delta(`"input_tokens": 70, "cache_creation_input_tokens": 600, "cache_read_input_tokens": 5000, "output_tokens": 8`), 5678},
			{"no final output", messages, started + event("error", `"error": {"type": "overloaded_error"}`), estimate},
		} {
			t.Log(tc.path, tc.name)
			key := acme
			if tc.path != responses {
				key = []string{"X-Api-Key", "acme-change-me"}
			}
			wantStatus(t, 200, tc.path, tc.answer, key...)
			billed += tc.want
			awaitBill(t, c, billed)
		}
		envoy.AwaitLog(`"tokens":5678`)

		// A stored response repeats its usage, which must not be paid again.
		for _, path := range []string{responses + "/resp_1", messages + "/batches"} {
			wantStatus(t, 404, path, `{`+total+`}`, acme...)
		}
	})
}
