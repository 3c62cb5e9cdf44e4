//go:build sdk

package e2e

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

	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

// installWheel builds the wheel and installs it in a new directory, where the programs that run there import it.
func installWheel(t *testing.T, python string) string {
	dir, dist := t.TempDir(), t.TempDir()
	// pip takes hatchling from this Python.
	toolOutput(t, "..", "make", "dist-python", "DIST="+dist, "PYTHON="+python, "PIP_NO_INDEX=1", "PIP_NO_BUILD_ISOLATION=0")
	wheels, _ := filepath.Glob(filepath.Join(dist, "*.whl"))
	if len(wheels) != 1 {
		t.Fatalf("make dist-python wrote %q", wheels)
	}
	_, version, _ := strings.Cut(filepath.Base(wheels[0]), "-")
	if version, _, _ = strings.Cut(version, "-"); !strings.Contains(readText(t, "../cmd/limitd/version.go"), strconv.Quote(version)) {
		t.Errorf("the wheel has the version %s, and the server another", version)
	}
	if exec.Command("make", "-C", "..", "dist-python", "DIST="+dist, "PYTHON=false").Run() == nil {
		t.Error("make dist-python succeeds without Python")
	}
	toolOutput(t, dir, python, "-m", "pip", "install", "--no-index", "--no-deps", "--target", dir, wheels[0])
	readText(t, filepath.Join(dir, "limitd", "py.typed"))
	if err := os.CopyFS(dir, os.DirFS("sdk/python")); err != nil {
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
	dir, ports := t.TempDir(), reservePorts(t, 2)
	ca := testcert.NewCA(dir, "ca")
	ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	config := file(t, "c.toml", "requirepass='s3cret2'\n[[user]]\nname='app'\npassword='s3cret1'\ncommands=['limit']\nkeys=['app:*']\npolicies=['*']\n")
	policy := file(t, "p.toml", `policy.login.rule = [{ name = "guesses", by = "user", limits = "log:2/1h", charge = "failure" }]`)
	env := []string{"LIMITD_CONFIG=" + config, "LIMITD_TLS_CERT=node.crt", "LIMITD_TLS_KEY=node.key"}
	launchBinary(t, tools.limitd, env, dir, "n1", "serve", "--node", "n1", "--listen", addr(ports[0]), "--peer-listen", addr(ports[1]))
	eventually(t, time.Minute, "the policy is applied", func() bool {
		_, _, code := limitd(t, "policy", "apply", policy, "--addr", "rediss://default:s3cret2@"+addr(ports[0]), "--cacert", ca.CertFile)
		return code == 0
	})
	web := httptest.NewServer(nil) // answers RESP as a node's HTTP port does
	t.Cleanup(web.Close)
	return []string{"NODE_DIR=" + dir, "NODE_ADDR=" + addr(ports[0]), "HTTP_ADDR=" + web.Listener.Addr().String()}
}

// The wheel runs on a current Python and frameworks, and on Debian's, which are the oldest that it supports.
func TestSDKPython(t *testing.T) {
	t.Parallel()
	current, debian := testenv.Program(t, "python3-sdk"), needPython(t)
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
		nd := startPatientCluster(t, 1).leader()
		policy := `policy.api.rule = [{ name = "minute", by = "user", limits = "100/min" }]
policy.login = { headers = "retry-after", rule = [{ name = "guesses", by = "user", limits = "log:1/1h" }] }
` + readText(t, "../examples/policies/18-edge-chat.toml")
		if err := nd.r.Do(t.Context(), "RL.POLICY", "SET", policy).Err(); err != nil {
			t.Fatal(err)
		}
		checkout, _ := filepath.Abs("..")
		runPython(t, current, dir, []string{"LIMITD_ADDR=" + nd.resp, "CHECKOUT=" + checkout, "LIMITD_BIN=" + tools.limitd}, "-m", "unittest", "test_web")
	})
	pytest := func(t *testing.T, tests ...string) {
		checkout, _ := filepath.Abs("..")
		env := []string{"LIMITD_BIN=" + tools.limitd, "CHECKOUT=" + checkout, "PYTHONDONTWRITEBYTECODE=1"}
		runPython(t, current, dir, env, append([]string{"-m", "pytest", "-q", "-p", "no:cacheprovider"}, tests...)...)
	}
	start("settle", func(t *testing.T) { pytest(t, "test_settle.py") })
	start("calls", func(t *testing.T) { pytest(t, "test_calls.py", "test_httpx.py", "test_lost.py") })
	start("accounts", func(t *testing.T) {
		example, _ := filepath.Abs("../examples/python/accounts")
		pytest(t, example)
	})
	start("refusals", func(t *testing.T) { pytest(t, "test_refusals.py", "test_recipes.py") })
	start("django-login", func(t *testing.T) {
		example, _ := filepath.Abs("../examples/python/django_login")
		pytest(t, example)
	})
	start("streams", func(t *testing.T) {
		runPython(t, current, dir, []string{"LIMITD_ADDR=" + startPatientCluster(t, 1).leader().resp}, "-m", "unittest", "test_streams")
	})
	start("endings", func(t *testing.T) {
		nd := startPatientCluster(t, 1).leader()
		policy := `policy.llm.rule = [{ name = "tokens", by = "tenant", limits = "log:100/1h", cost = "tokens", charge = "commit" }]`
		if err := nd.r.Do(t.Context(), "RL.POLICY", "SET", policy).Err(); err != nil {
			t.Fatal(err)
		}
		runPython(t, current, dir, []string{"LIMITD_ADDR=" + nd.resp}, "-m", "unittest", "test_endings")
	})
	start("silent-leader", func(t *testing.T) {
		c := startCluster(t, 3)
		leader := c.leader()
		addrs := []string{c.others(leader)[0].resp, c.others(leader)[1].resp, leader.resp}
		runPython(t, current, dir, nil, "silent_leader.py", strings.Join(addrs, ","), strconv.Itoa(leader.pid()))
	})

	for name, python := range pythons {
		running.Wait() // the scenarios' permits expire if the processors are too busy
		for _, mode := range []string{"sync", "asyncio"} {
			start(name+"-"+mode, func(t *testing.T) { runScenarios(t, dir, python, "driver.py", mode) })
		}
	}
}
