//go:build completions

package llm

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	"limitd/internal/testutil/testenv"
)

const litellmMasterKey = "sk-a-master-key-for-a-test-on-loopback"

// shortLoggingTimeout replaces the 20 s for which the callback awaits a report. It is below completionIDTTL.
const shortLoggingTimeout = "LOGGING_WORKER_MAX_TIME_PER_COROUTINE=4"

// litellmOffline keeps the proxy from fetching or reporting anything.
var litellmOffline = []string{
	"LITELLM_LOCAL_MODEL_COST_MAP=True", "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS=True", "LITELLM_LOCAL_AUTOROUTER_PRESETS=True",
	"LITELLM_LOCAL_BLOG_POSTS=True", "LITELLM_LOCAL_POLICY_TEMPLATES=True", "LITELLM_TELEMETRY_DISABLED=true", "HF_HUB_OFFLINE=1",
	"LITELLM_MODE=PRODUCTION", // reads no .env file
}

// litellmProgram installs LiteLLM if need be, and returns the path of a program in its environment.
func litellmProgram(t *testing.T, name string) string {
	testenv.Program(t, "micromamba")
	setup := exec.Command("../../.ci/setup-litellm")
	setup.Stderr = os.Stderr
	bin, err := setup.Output()
	if err != nil {
		t.Fatalf(".ci/setup-litellm: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(bin)), name)
}

// launchLiteLLM runs the real proxy. It gets nothing of the user's environment, such as a provider's key.
func launchLiteLLM(t *testing.T, config string, env ...string) (url string, p *framework.Process) {
	source, _ := filepath.Abs("../../sdk/python/src")
	hooks, _ := filepath.Abs("testdata/litellm")
	dir, port := t.TempDir(), framework.ReservePorts(t, 1)[0]
	args := []string{"-i", "HOME=" + dir, "PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH=" + source + ":" + hooks, "LITELLM_MASTER_KEY=" + litellmMasterKey}
	args = append(append(args, litellmOffline...), env...)
	args = append(args, litellmProgram(t, "litellm"),
		"--config", framework.TempFile(t, "litellm.yaml", config), "--host", "127.0.0.1", "--port", fmt.Sprint(port))
	return "http://" + framework.Addr(port), framework.LaunchProgram(t, "env", nil, dir, "litellm", args...)
}

func startLiteLLM(t *testing.T, config string, env ...string) (url string, p *framework.Process) {
	url, p = launchLiteLLM(t, config, env...)
	framework.Eventually(t, 3*time.Minute, "LiteLLM listens", func() bool {
		if !p.Running() {
			t.Fatal("LiteLLM has ended")
		}
		status, _ := framework.Fetch(url + "/health/liveliness")
		return status == 200
	})
	return url, p
}

type litellmGateway struct{}

func (litellmGateway) start(t *testing.T, c *framework.Cluster, provider string) (string, *framework.Process) {
	c.StartAll()
	config := fmt.Sprintf(`
model_list: [{ model_name: m, litellm_params: { model: openai/gpt-4o-mini, api_base: %q, api_key: mock } }]
litellm_settings: { callbacks: limitd.litellm.budgets }
router_settings: { num_retries: 0, disable_cooldowns: true }
general_settings: { custom_auth: hooks.auth, master_key: os.environ/LITELLM_MASTER_KEY }
`, provider)
	return startLiteLLM(t, config, "LIMITD_ADDR="+fixture.Addresses(c.Nodes...), "LIMITD_POLICY=llm", shortLoggingTimeout,
		"LIMITD_USER=gateway", "LIMITD_PASSWORD=change-me", fmt.Sprint("LIMITD_HOLD_SECONDS=", completionTTL.Seconds()))
}

func (litellmGateway) identify(h http.Header, tenant string) {
	h.Set("Authorization", "Bearer "+tenant)
	h.Set("X-Litellm-Call-Id", "the-same-for-all")
}

func (litellmGateway) terms() gatewayTerms {
	return gatewayTerms{
		tenantAttribute: "key_alias",
		estimate:        1004, // max_tokens, and 4 for the 16 bytes of the role and the prompt
		countsWords:     true,
		retries:         true,
	}
}
