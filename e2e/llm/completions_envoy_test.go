//go:build completions

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// envoyGateway is examples/gateways/envoy-llm.yaml.
type envoyGateway struct{}

func (envoyGateway) start(t *testing.T, c *cluster, provider string) (string, *process) {
	for i, nd := range c.nodes {
		nd.args = append(nd.args, "--grpc-listen", addr(9381+i))
	}
	c.startAll()
	config := readText(t, "../examples/gateways/envoy-llm.yaml")
	// The example's list of keys cannot name a tenant for each attempt, so the clients send x-tenant themselves.
	const filter = "                  - name: envoy.filters.http."
	keys := config[strings.Index(config, filter+"api_key_auth"):strings.Index(config, filter+"ratelimit")]
	for old, edited := range map[string]string{
		keys:                        "",
		"domain: tokens":            "domain: llm",
		"descriptor_value: 10m":     fmt.Sprint("descriptor_value: ", completionTTL),
		"max_stream_duration: 540s": fmt.Sprint("max_stream_duration: ", completionTTL-time.Second),
		"port_value: 3000":          "port_value: " + portOf(strings.TrimPrefix(provider, "http://")),
	} {
		if strings.Count(config, old) != 1 {
			t.Fatalf("the example must have %q once", old)
		}
		config = strings.Replace(config, old, edited, 1)
	}
	return "http://" + envoyAddr, startEnvoy(t, config)
}

func (envoyGateway) identify(h http.Header, tenant string) { h.Set("X-Tenant", tenant) }

func (envoyGateway) terms() gatewayTerms {
	return gatewayTerms{tenantAttribute: "tenant", estimate: 8000}
}

func TestCompletionsThroughEnvoy(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) { testCompletions(t, envoyGateway{}) })
}

func TestCompletionsThroughEnvoyNeedOnExpiry(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) { testAuditCanFail(t, envoyGateway{}) })
}
