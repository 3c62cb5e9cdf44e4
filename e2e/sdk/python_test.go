//go:build sdk

package sdk

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

// installWheel builds the wheel and installs it in a new directory, where the programs that run there import it.
func installWheel(t *testing.T, python string) string {
	dir, dist := t.TempDir(), t.TempDir()
	// pip takes hatchling from this Python.
	framework.MustRun(t, "../..", "make", "dist-python", "DIST="+dist, "PYTHON="+python, "PIP_NO_INDEX=1", "PIP_NO_BUILD_ISOLATION=0")
	wheels, _ := filepath.Glob(filepath.Join(dist, "*.whl"))
	if len(wheels) != 1 {
		t.Fatalf("make dist-python wrote %q", wheels)
	}
	_, version, _ := strings.Cut(filepath.Base(wheels[0]), "-")
	if version, _, _ = strings.Cut(version, "-"); !strings.Contains(framework.ReadText(t, "../../cmd/limitd/version.go"), strconv.Quote(version)) {
		t.Errorf("the wheel has the version %s, and the server another", version)
	}
	if exec.Command("make", "-C", "../..", "dist-python", "DIST="+dist, "PYTHON=false").Run() == nil {
		t.Error("make dist-python succeeds without Python")
	}
	framework.MustRun(t, dir, python, "-m", "pip", "install", "--no-index", "--no-deps", "--target", dir, wheels[0])
	framework.ReadText(t, filepath.Join(dir, "limitd", "py.typed"))
	if err := os.CopyFS(dir, os.DirFS("python")); err != nil {
		t.Fatal(err)
	}
	return dir
}

// runPython runs Python in dir, with further variables.
func runPython(t *testing.T, python, dir string, env []string, args ...string) {
	cmd := exec.CommandContext(t.Context(), python, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s %q: %v\n%s", python, args, err, out)
	}
}

// startTLSNode returns the variables for test_client.py.
func startTLSNode(t *testing.T) []string {
	dir, ports := t.TempDir(), framework.ReservePorts(t, 2)
	ca := testcert.NewCA(dir, "ca")
	ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	config := framework.TempFile(t, "c.toml", "requirepass='s3cret2'\n[[user]]\nname='app'\npassword='s3cret1'\ncommands=['limit']\nkeys=['app:*']\npolicies=['*']\n")
	policy := framework.TempFile(t, "p.toml", `policy.login.rule = [{ name = "guesses", by = "user", limits = "log:2/1h", charge = "failure" }]`)
	env := []string{"LIMITD_CONFIG=" + config, "LIMITD_TLS_CERT=node.crt", "LIMITD_TLS_KEY=node.key"}
	framework.LaunchProgram(t, framework.Binary, env, dir, "n1", "serve", "--node", "n1", "--listen", framework.Addr(ports[0]), "--peer-listen", framework.Addr(ports[1]))
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool {
		_, _, code := framework.RunCLI(t, "policy", "apply", policy, "--addr", "rediss://default:s3cret2@"+framework.Addr(ports[0]), "--cacert", ca.CertFile)
		return code == 0
	})
	web := httptest.NewServer(nil) // answers RESP as a node's HTTP port does
	t.Cleanup(web.Close)
	return []string{"NODE_DIR=" + dir, "NODE_ADDR=" + framework.Addr(ports[0]), "HTTP_ADDR=" + web.Listener.Addr().String()}
}

// The wheel runs on a current Python and frameworks, and on Debian's, which are the oldest that it supports.
func TestSDKPython(t *testing.T) {
	t.Parallel()
	current, debian := testenv.Program(t, "python3-sdk"), framework.NeedPython(t)
	if exec.Command(debian, "-c", "import blinker, flask, httpx, starlette, uvicorn").Run() != nil {
		testenv.Missing(t, "needs blinker, flask, httpx, starlette and uvicorn for %s", debian)
	}
	dir := installWheel(t, current)
	var running sync.WaitGroup // they mostly wait, so -parallel need not limit them
	defer running.Wait()
	start := func(name string, test func(*testing.T)) { running.Go(func() { t.Run(name, test) }) }

	pythons := map[string]string{"current": current, "debian": debian}
	for name, python := range pythons {
		start(name+"-client", func(t *testing.T) {
			runPython(t, python, dir, startTLSNode(t), "-m", "unittest", "test_client")
		})
	}
	start("core", func(t *testing.T) { runPython(t, current, dir, nil, "-m", "unittest", "test_core") })
	start("web", func(t *testing.T) {
		nd := framework.StartPatientCluster(t, 1).Leader()
		policy := `policy.api.rule = [{ name = "minute", by = "user", limits = "100/min" }]
policy.login = { headers = "retry-after", rule = [{ name = "guesses", by = "user", limits = "log:1/1h" }] }
` + framework.ReadText(t, "../../examples/policies/18-edge-chat.toml")
		if err := nd.Client.Do(t.Context(), "RL.POLICY", "SET", policy).Err(); err != nil {
			t.Fatal(err)
		}
		checkout, _ := filepath.Abs("../..")
		runPython(t, current, dir, []string{"LIMITD_ADDR=" + nd.Addr, "CHECKOUT=" + checkout, "LIMITD_BIN=" + framework.Binary}, "-m", "unittest", "test_web")
	})
	pytest := func(t *testing.T, tests ...string) {
		checkout, _ := filepath.Abs("../..")
		env := []string{"LIMITD_BIN=" + framework.Binary, "CHECKOUT=" + checkout, "PYTHONDONTWRITEBYTECODE=1"}
		runPython(t, current, dir, env, append([]string{"-m", "pytest", "-q", "-p", "no:cacheprovider"}, tests...)...)
	}
	start("settle", func(t *testing.T) { pytest(t, "test_settle.py") })
	start("calls", func(t *testing.T) { pytest(t, "test_calls.py", "test_httpx.py", "test_lost.py") })
	start("accounts", func(t *testing.T) {
		example, _ := filepath.Abs("../../examples/python/accounts")
		pytest(t, example)
	})
	start("refusals", func(t *testing.T) { pytest(t, "test_refusals.py", "test_recipes.py") })
	start("django-login", func(t *testing.T) {
		example, _ := filepath.Abs("../../examples/python/django_login")
		pytest(t, example)
	})
	start("streams", func(t *testing.T) {
		runPython(t, current, dir, []string{"LIMITD_ADDR=" + framework.StartPatientCluster(t, 1).Leader().Addr}, "-m", "unittest", "test_streams")
	})
	start("endings", func(t *testing.T) {
		nd := framework.StartPatientCluster(t, 1).Leader()
		policy := `policy.llm.rule = [{ name = "tokens", by = "tenant", limits = "log:100/1h", cost = "tokens", charge = "commit" }]`
		if err := nd.Client.Do(t.Context(), "RL.POLICY", "SET", policy).Err(); err != nil {
			t.Fatal(err)
		}
		runPython(t, current, dir, []string{"LIMITD_ADDR=" + nd.Addr}, "-m", "unittest", "test_endings")
	})
	start("silent-leader", func(t *testing.T) {
		c := framework.StartCluster(t, 3)
		leader := c.Leader()
		addrs := []string{c.Others(leader)[0].Addr, c.Others(leader)[1].Addr, leader.Addr}
		runPython(t, current, dir, nil, "silent_leader.py", strings.Join(addrs, ","), strconv.Itoa(leader.PID()))
	})

	for name, python := range pythons {
		running.Wait() // the scenarios' permits expire if the processors are too busy
		for _, mode := range []string{"sync", "asyncio"} {
			start(name+"-"+mode, func(t *testing.T) { runScenarios(t, dir, python, "driver.py", mode) })
		}
	}
}
