//go:build completions

package llm

import (
	"testing"

	"limitd/e2e/framework/envoy"
)

func TestCompletionsThroughEnvoy(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) { testCompletions(t, envoyGateway{}) })
}

func TestCompletionsThroughEnvoyNeedOnExpiry(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) { testAuditCanFail(t, envoyGateway{}) })
}
