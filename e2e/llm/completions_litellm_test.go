//go:build completions

package llm

import "testing"

func TestCompletionsThroughLiteLLM(t *testing.T) { testCompletions(t, litellmGateway{}) }

func TestCompletionsThroughLiteLLMNeedOnExpiry(t *testing.T) { testAuditCanFail(t, litellmGateway{}) }
