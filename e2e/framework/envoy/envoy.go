package envoy

import (
	"flag"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// InOwnNetwork runs a top-level test in a process whose network namespace has only loopback. So the
// examples can keep their ports, and Envoy, which is a third party's copy, can reach nothing else.
func InOwnNetwork(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	if os.Getenv(framework.IsolatedEnv) != "" {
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
	cmd.Env = append(os.Environ(), framework.IsolatedEnv+"="+framework.Binary)
	out, err := cmd.CombinedOutput()
	t.Logf("in its own network:\n%s", out)
	if err == nil && strings.Contains(string(out), "--- SKIP: "+t.Name()) {
		t.Skip("NOT TESTED: it was skipped in its own network; run it with -v for the reason")
	}
	if err != nil || !strings.Contains(string(out), "\n--- PASS: "+t.Name()+" ") {
		t.Fatalf("the test did not pass: %v", err)
	}
}

// Addr is the address on which the example configurations listen.
const Addr = "127.0.0.1:8080"

// Start runs Envoy with a configuration as the user nobody, and waits until it accepts connections.
// Call it within [InOwnNetwork].
func Start(t *testing.T, config string) *framework.Process {
	t.Helper()
	if os.Getenv(framework.IsolatedEnv) == "" {
		t.Fatal("Envoy runs only within inOwnNetwork")
	}
	p := framework.LaunchProgram(t, "setpriv", nil, "/", "envoy", "--reuid=65534", "--regid=65534", "--clear-groups", "--no-new-privs", "--reset-env",
		testenv.Program(t, "envoy"), "--disable-hot-restart", "--concurrency", "1", "--file-flush-interval-msec", "50", "--config-yaml", config)
	listener := "127.0.0.1:" + regexp.MustCompile(`port_value: (\d+)`).FindStringSubmatch(config)[1]
	framework.Eventually(t, time.Minute, "Envoy listens", func() bool {
		if !p.Running() {
			t.Fatal("Envoy has ended")
		}
		conn, err := net.Dial("tcp", listener)
		if err == nil {
			conn.Close()
		}
		return err == nil && strings.Contains(p.Out.String(), "all dependencies initialized")
	})
	return p
}

// UserSettings configures limitd with the credentials that the examples use.
const UserSettings = `requirepass = "admin"
[[user]]
name = "gateway"
password = "change-me"
commands = ["limit"]
`

// StartCluster starts c on the gRPC ports of the examples, applies a policy document, and returns c.
// Its settings must include [UserSettings].
func StartCluster(t *testing.T, c *framework.Cluster, document string) *framework.Cluster {
	t.Helper()
	for i, nd := range c.Nodes {
		nd.Args = append(nd.Args, "--grpc-listen", framework.Addr(9381+i))
		nd.Client.Options().Password = "admin"
	}
	c.StartAll()
	var err error
	if !framework.Poll(time.Minute, func() bool {
		err = c.Nodes[0].Client.Do(t.Context(), "RL.POLICY", "SET", document).Err()
		return err == nil
	}) {
		t.Fatalf("apply the policy: %v", err)
	}
	for _, nd := range c.Nodes { // a follower that has applied nothing answers a check with LOADING
		c.AwaitCaughtUp(nd)
	}
	return c
}
