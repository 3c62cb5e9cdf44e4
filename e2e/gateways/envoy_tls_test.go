//go:build deploy

package e2e

import (
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/testcert"
)

// requireTLS gives each node a certificate for its own name before it starts, and returns their CA.
func requireTLS(c *cluster) *testcert.Cert {
	ca := testcert.NewCA(c.dir, "ca")
	for _, nd := range c.nodes {
		cert := ca.Issue(nd.id, time.Now().Add(time.Hour), nd.id+".limitd.test", "127.0.0.1")
		nd.args = append(nd.args, "--tls-cert", cert.CertFile, "--tls-key", cert.KeyFile)
		nd.r.Options().TLSConfig = ca.Trust()
	}
	return ca
}

// answersInARow reports whether 30 requests get a status. So many use each of a client's nodes and connections.
func answersInARow(t *testing.T, status int, path, body string, headers ...string) bool {
	for range 30 {
		res, err := post(t.Context(), path, body, headers...)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, res.Body)
		res.Body.Close()
		if res.StatusCode != status {
			return false
		}
	}
	return true
}

func TestDeployEnvoyTLS(t *testing.T) {
	inOwnNetwork(t, func(t *testing.T) {
		example := readText(t, "../examples/gateways/envoy-llm.yaml")
		marked := regexp.MustCompile(`grpc_health_check.*\n( *#.*\n)+`).FindString(example)
		for _, name := range []string{"envoy.yaml", "envoy-concurrency.yaml", "envoy-login.yaml"} {
			if marked == "" || !strings.Contains(readText(t, "../examples/gateways/"+name), marked) {
				t.Errorf("%s lacks the lines for TLS of envoy-llm.yaml", name)
			}
		}

		serveApp(t, completions(t, nil))
		c := newCluster(t, 3, envoyUser+patientLimits)
		ca := requireTLS(c)
		startForEnvoy(t, c, strings.Replace(readText(t, "../examples/gateways/envoy-holds.toml"), "fixed:1000000/day", "log:1000000/1h", 1))
		// Envoy's user cannot read the test's files.
		config := strings.NewReplacer("#tls ", "", "timeout: 1.5s", "timeout: 5s",
			"filename: /etc/limitd/ca.crt", "inline_string: "+strconv.Quote(readText(t, ca.CertFile))).Replace(example)

		misnamed := startEnvoy(t, strings.Replace(config, ".limitd.test", ".other.test", 1))
		wantStatus(t, 503, chatPath, "stream", acme...)
		misnamed.kill()

		startEnvoy(t, config)
		for range 10 { // connects Envoy to every node
			wantStatus(t, 200, chatPath, "stream", acme...)
		}
		awaitBill(t, c, 300)

		// The follower's connections stay open, so only a health check can tell.
		c.others(c.leader())[0].cmd.Process.Signal(syscall.SIGSTOP)
		eventually(t, 30*time.Second, "Envoy avoids the silent follower", func() bool {
			return answersInARow(t, http.StatusOK, chatPath, "stream", acme...)
		})
	})
}
