//go:build deploy

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

func TestDeployEnvoyStopsFutileRetries(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) {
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
		startBehindEnvoy(t, patientLimits, document)
		edit := strings.NewReplacer("credentials: [", "credentials: ["+credentials, "timeout: 1.5s", "timeout: 5s")
		startEnvoy(t, edit.Replace(readText(t, "../examples/gateways/envoy-llm.yaml")))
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
