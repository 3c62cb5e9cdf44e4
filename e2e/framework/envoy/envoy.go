//go:build deploy || completions

package e2e

import (
	"flag"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// inOwnNetwork runs a top-level test in a process whose network namespace has only loopback. So the
// examples can keep their ports, and Envoy, which is a third party's copy, can reach nothing else.
func inOwnNetwork(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	if os.Getenv(isolatedEnv) != "" {
		test(t)
		return
	}
	t.Parallel()
	for _, program := range []string{"envoy", "ip", "unshare", "setpriv"} {
		testenv.Program(t, program)
	}
	if out, err := exec.Command("unshare", "-n", "true").CombinedOutput(); err != nil {
		testenv.Missing(t, "needs root and namespaces: %s", out)
	}
	// The first process of a PID namespace takes all others with it, also after a panic.
	args := []string{"--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", `ip link set lo up && "$@"`, "sh", os.Args[0], "-test.v", "-test.run=^" + t.Name() + "$"}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") || f.Name == "test.short" || f.Name == "test.timeout" {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	cmd := exec.CommandContext(t.Context(), "unshare", args...)
	cmd.Env = append(os.Environ(), isolatedEnv+"="+tools.limitd)
	out, err := cmd.CombinedOutput()
	t.Logf("in its own network:\n%s", out)
	if strings.Contains(string(out), "\n--- SKIP: "+t.Name()+" ") {
		t.Skip("NOT TESTED: see above")
	}
	if err != nil || !strings.Contains(string(out), "\n--- PASS: "+t.Name()+" ") {
		t.Fatalf("the test did not pass: %v", err)
	}
}

// envoyAddr is where the examples listen.
const envoyAddr = "127.0.0.1:8080"

// startEnvoy runs a configuration as the user nobody, and waits until it accepts connections.
func startEnvoy(t *testing.T, config string) *process {
	t.Helper()
	if os.Getenv(isolatedEnv) == "" {
		t.Fatal("Envoy runs only within inOwnNetwork")
	}
	p := launchBinary(t, "setpriv", nil, "/", "envoy", "--reuid=65534", "--regid=65534", "--clear-groups", "--no-new-privs", "--reset-env",
		testenv.Program(t, "envoy"), "--disable-hot-restart", "--concurrency", "1", "--file-flush-interval-msec", "50", "--config-yaml", config)
	listener := "127.0.0.1:" + regexp.MustCompile(`port_value: (\d+)`).FindStringSubmatch(config)[1]
	eventually(t, time.Minute, "Envoy listens", func() bool {
		if !p.running() {
			t.Fatal("Envoy has ended")
		}
		conn, err := net.Dial("tcp", listener)
		if err == nil {
			conn.Close()
		}
		return err == nil && strings.Contains(p.out.String(), "all dependencies initialized")
	})
	return p
}

// envoyUser is the configuration for the credentials in the examples.
const envoyUser = `requirepass = "admin"
[[user]]
name = "gateway"
password = "change-me"
commands = ["limit"]
`

// startBehindEnvoy starts three nodes on the gRPC ports of the examples, and applies a policy document.
// settings follows envoyUser, so it must begin with a table.
func startBehindEnvoy(t *testing.T, settings, document string) *cluster {
	t.Helper()
	return startForEnvoy(t, newCluster(t, 3, envoyUser+settings), document)
}

// startForEnvoy is startBehindEnvoy for a cluster that the test has prepared.
func startForEnvoy(t *testing.T, c *cluster, document string) *cluster {
	t.Helper()
	for i, nd := range c.nodes {
		nd.args = append(nd.args, "--grpc-listen", addr(9381+i))
		nd.r.Options().Password = "admin"
	}
	c.startAll()
	var err error
	if !poll(time.Minute, func() bool {
		err = c.nodes[0].r.Do(t.Context(), "RL.POLICY", "SET", document).Err()
		return err == nil
	}) {
		t.Fatalf("apply the policy: %v", err)
	}
	for _, nd := range c.nodes { // a follower that has applied nothing answers a check with LOADING
		c.awaitCaughtUp(nd)
	}
	return c
}
