//go:build deploy && reference

package gateways

import (
	"flag"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
	"limitd/internal/testutil/testcert"
)

var ratelimitProgram = flag.String("reference", "", "the `PROGRAM` of envoyproxy/ratelimit")

// ratelimitGuide is a cluster with TLS and the user of examples/gateways/envoy-gateway.md.
type ratelimitGuide struct {
	*framework.Cluster
	caFile string
	env    []string // the page's variables, except REDIS_URL
}

func startRatelimitGuide(t *testing.T) ratelimitGuide {
	if *ratelimitProgram == "" {
		t.Fatal("name the program with -reference, as .ci/suites envoy does")
	}
	page := framework.ReadText(t, "../../examples/gateways/envoy-gateway.md")
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(page, -1)
	var values struct{ Config string }
	if err := yaml.Unmarshal([]byte(blocks[0][1]), &values); err != nil {
		t.Fatal(err)
	}
	t.Setenv("RATELIMIT_PASSWORD", "s3cret")
	c := framework.NewCluster(t, 3, "requirepass = 'admin'\n"+values.Config+framework.PatientLimits)
	ca := requireTLS(c)
	for _, nd := range c.Nodes {
		nd.Client.Options().Password = "admin"
	}
	c.StartAll()

	auth := strings.Replace(regexp.MustCompile(`auth="(.*?)"`).FindStringSubmatch(page)[1], "$password", "s3cret", 1)
	resolve := strings.NewReplacer("{ secretKeyRef: { name: limitd-client, key: auth } }", auth, "/limitd/ca.crt", ca.CertFile, `"`, "")
	variables := func(block string) (env []string) {
		for _, m := range regexp.MustCompile(`name: (REDIS_\w+), value\w*: (.*) }`).FindAllStringSubmatch(block, -1) {
			if m[1] != "REDIS_URL" {
				env = append(env, m[1]+"="+resolve.Replace(m[2]))
			}
		}
		return env
	}
	env := variables(blocks[1][1])
	if !slices.Equal(env, variables(blocks[2][1])) {
		t.Fatal("Envoy Gateway and Istio have different variables")
	}
	return ratelimitGuide{c, ca.CertFile, env}
}

// launchService runs envoyproxy/ratelimit on the examples' first gRPC port. env overrides the page's variables.
func (g ratelimitGuide) launchService(t *testing.T, redis string, env ...string) *framework.Process {
	dir := t.TempDir()
	config := filepath.Join(dir, "limits", "config")
	if err := os.MkdirAll(config, 0o700); err != nil {
		t.Fatal(err)
	}
	// A minute's window could end during the test.
	limits := strings.ReplaceAll(framework.ReadText(t, "../../examples/gateways/ratelimit.yaml"), "unit: minute", "unit: year")
	if err := os.WriteFile(filepath.Join(config, "edge.yaml"), []byte(limits), 0o600); err != nil {
		t.Fatal(err)
	}
	return framework.LaunchProgram(t, *ratelimitProgram, slices.Concat([]string{
		"GRPC_HOST=127.0.0.1", "GRPC_PORT=9381", "HOST=127.0.0.1", "PORT=8081", "DEBUG_HOST=127.0.0.1", "DEBUG_PORT=6070",
		"USE_STATSD=false", "RUNTIME_ROOT=" + dir, "RUNTIME_SUBDIRECTORY=limits", "RUNTIME_WATCH_ROOT=false",
		"REDIS_SOCKET_TYPE=tcp", "REDIS_URL=" + redis,
	}, g.env, env), dir, "ratelimit")
}

// startEnvoyForRatelimit waits for the service, and starts an Envoy that never repeats a call to it.
func startEnvoyForRatelimit(t *testing.T) {
	serveApp(t, func(http.ResponseWriter, *http.Request) {})
	framework.AwaitHTTP(t, "http://127.0.0.1:8081/healthcheck", 200, "OK")
	edit := strings.NewReplacer("9382", "9381", "9383", "9381", "num_retries: 2", "num_retries: 0", "timeout: 0.25s", "timeout: 10s")
	envoy.Start(t, edit.Replace(framework.ReadText(t, "../../examples/gateways/envoy.yaml")))
}

func wantLogins(t *testing.T, statuses ...int) {
	t.Helper()
	for _, status := range statuses {
		wantStatus(t, status, "/login", "")
	}
}

func TestRatelimitServiceCountsInLimitd(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		g := startRatelimitGuide(t)
		leader := g.Leader()
		follower := g.Others(leader)[0]
		for wrong, reason := range map[string]string{
			"REDIS_AUTH=ratelimit:wrong":                                        "WRONGPASS",
			"REDIS_TLS_CACERT=" + testcert.NewCA(t.TempDir(), "other").CertFile: "unknown authority",
		} {
			refused := g.launchService(t, follower.Addr, wrong)
			framework.Eventually(t, time.Minute, "the service logs "+reason, func() bool { return strings.Contains(refused.Out.String(), reason) })
			status, _ := framework.Fetch("http://127.0.0.1:8081/healthcheck")
			if status == http.StatusOK {
				t.Errorf("the service is ready with %s", wrong)
			}
			refused.Kill()
		}

		g.launchService(t, follower.Addr)
		startEnvoyForRatelimit(t)
		wantLogins(t, 200, 200)
		leader.Kill()
		wantLogins(t, 200)

		follower.Kill()
		wantStatus(t, 503, "/", "")
		g.StartAll()
		framework.Eventually(t, time.Minute, "the service reconnects", func() bool { return answersInARow(t, 200, "/", "") })
		wantLogins(t, 200, 200, 429)
	})
}

func TestRatelimitServiceThroughTheProxy(t *testing.T) {
	envoy.InOwnNetwork(t, func(t *testing.T) {
		g := startRatelimitGuide(t)
		const sidecar = "127.0.0.1:6380"
		nodes := g.Nodes[0].Addr + "," + g.Nodes[1].Addr + "," + g.Nodes[2].Addr
		framework.Launch(t, g.Dir, "proxy", "proxy", "--listen", sidecar, "--addr", nodes, "--cacert", g.caFile, "--timeout", "8s")
		framework.Eventually(t, time.Minute, "the proxy listens", func() bool {
			conn, err := net.Dial("tcp", sidecar)
			if err == nil {
				conn.Close()
			}
			return err == nil
		})
		g.launchService(t, sidecar, "REDIS_TLS=false")
		startEnvoyForRatelimit(t)
		wantLogins(t, 200)
		for _, nd := range g.Nodes {
			nd.Kill()
			wantLogins(t, 200)
			if !answersInARow(t, 200, "/", "") {
				t.Errorf("a request failed without %s", nd.ID)
			}
			g.StartAll()
		}
		wantLogins(t, 200, 429)
	})
}
