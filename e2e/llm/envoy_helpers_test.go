//go:build completions

package llm

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
)

// envoyGateway is examples/gateways/envoy-llm.yaml.
type envoyGateway struct{}

func (envoyGateway) start(t *testing.T, c *framework.Cluster, provider string) (string, *framework.Process) {
	for i, nd := range c.Nodes {
		nd.Args = append(nd.Args, "--grpc-listen", framework.Addr(9381+i))
	}
	c.StartAll()
	config := framework.ReadText(t, "../../examples/gateways/envoy-llm.yaml")
	// The example's list of keys cannot name a tenant for each attempt, so the clients send x-tenant themselves.
	const filter = "                  - name: envoy.filters.http."
	keys := config[strings.Index(config, filter+"api_key_auth"):strings.Index(config, filter+"ratelimit")]
	for old, edited := range map[string]string{
		keys:                        "",
		"domain: tokens":            "domain: llm",
		"descriptor_value: 10m":     fmt.Sprint("descriptor_value: ", completionTTL),
		"max_stream_duration: 540s": fmt.Sprint("max_stream_duration: ", completionTTL-time.Second),
		"port_value: 3000":          "port_value: " + framework.PortOf(strings.TrimPrefix(provider, "http://")),
	} {
		if strings.Count(config, old) != 1 {
			t.Fatalf("the example must have %q once", old)
		}
		config = strings.Replace(config, old, edited, 1)
	}
	return "http://" + envoy.Addr, envoy.Start(t, config)
}

func (envoyGateway) identify(h http.Header, tenant string) { h.Set("X-Tenant", tenant) }

func (envoyGateway) terms() gatewayTerms {
	return gatewayTerms{tenantAttribute: "tenant", estimate: 8000}
}
