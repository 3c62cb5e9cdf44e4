//go:build deploy

package gateways

import (
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
)

func TestDeployEnvoyTLS(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		example := framework.ReadText(t, "../../examples/gateways/envoy-llm.yaml")
		marked := regexp.MustCompile(`grpc_health_check.*\n( *#.*\n)+`).FindString(example)
		for _, name := range []string{"envoy.yaml", "envoy-concurrency.yaml", "envoy-login.yaml"} {
			if marked == "" || !strings.Contains(framework.ReadText(t, "../../examples/gateways/"+name), marked) {
				t.Errorf("%s lacks the lines for TLS of envoy-llm.yaml", name)
			}
		}

		serveApp(t, completions(t, nil))
		c := framework.NewCluster(t, 3, envoy.UserSettings+framework.PatientLimits)
		ca := requireTLS(c)
		envoy.StartCluster(t, c, strings.Replace(framework.ReadText(t, "../../examples/gateways/envoy-holds.toml"), "fixed:1000000/day", "log:1000000/1h", 1))
		// Envoy's user cannot read the test's files.
		config := strings.NewReplacer("#tls ", "", "timeout: 1.5s", "timeout: 5s",
			"filename: /etc/limitd/ca.crt", "inline_string: "+strconv.Quote(framework.ReadText(t, ca.CertFile))).Replace(example)

		misnamed := envoy.Start(t, strings.Replace(config, ".limitd.test", ".other.test", 1))
		wantStatus(t, 503, chatPath, "stream", acme...)
		misnamed.Kill()

		envoy.Start(t, config)
		for range 10 { // connects Envoy to every node
			wantStatus(t, 200, chatPath, "stream", acme...)
		}
		awaitBill(t, c, 300)

		// The follower's connections stay open, so only a health check can tell.
		c.Others(c.Leader())[0].Cmd.Process.Signal(syscall.SIGSTOP)
		framework.Eventually(t, 30*time.Second, "Envoy avoids the silent follower", func() bool {
			return answersInARow(t, http.StatusOK, chatPath, "stream", acme...)
		})
	})
}
