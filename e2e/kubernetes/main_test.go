//go:build linux && kubernetes

package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

const (
	roleEnv  = "LIMITD_KUBERNETES_ROLE"
	stateEnv = "LIMITD_KUBERNETES_STATE"
	toolsEnv = "LIMITD_KUBERNETES_TOOLS"

	python = "python3-limits" // has redis-py
)

// unavailable ends each test if there is no cluster.
var unavailable func(*testing.T)

// state returns a path in the temporary directory of this run.
func state(path ...string) string {
	return filepath.Join(os.Getenv(stateEnv), filepath.Join(path...))
}

func tool(path string) string { return filepath.Join(os.Getenv(toolsEnv), path) }

func TestMain(m *testing.M) {
	logging.Disable()
	flag.Parse()
	var err error
	switch role := os.Getenv(roleEnv); role {
	case "":
		if unavailable = missingPrerequisite(); unavailable != nil {
			os.Exit(m.Run())
		}
		err = runOnHost()
	case "sandbox":
		err = startCluster()
		if err == nil {
			_, err = timing.Watch("/run") // in memory, as the pods' data is
		}
		if err == nil {
			os.Exit(max(m.Run(), reportUnusedCommands()))
		}
	default:
		err = runMachine(role)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "kubernetes:", err)
		os.Exit(1)
	}
}

func missingPrerequisite() func(*testing.T) {
	if os.Geteuid() != 0 {
		return func(t *testing.T) { testenv.Missing(t, "needs root") }
	}
	if err := checkKernel(); err != nil {
		reason := strings.Join(strings.Fields(err.Error()), " ") // the run's summary shows one line
		return func(t *testing.T) { testenv.Missing(t, "this kernel cannot run the nodes: %s", reason) }
	}
	for _, program := range []string{"micromamba", "apt-get", "ip", "git", "make", "buildah", "weed", python} {
		if _, err := exec.LookPath(program); err != nil {
			return func(t *testing.T) { testenv.Program(t, program) }
		}
	}
	return nil
}

func checkKernel() error {
	if _, err := ownCgroups(); err != nil {
		return err
	}
	return run(context.Background(), "unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "true")
}

// runOnHost prepares what needs the network, and runs the tests in the sandbox.
func runOnHost() (err error) {
	runtime.LockOSThread() // the sandbox is killed when the thread that started it ends
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	defer stop()
	cache, _ := os.UserCacheDir()
	tools, err := filepath.Abs(cmp.Or(os.Getenv(toolsEnv), filepath.Join(cache, "limitd-kubernetes")))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "limitd-k8s-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	os.Setenv(toolsEnv, tools)
	os.Setenv(stateEnv, dir)
	if err := run(ctx, "../../.ci/setup-kubernetes", tools); err != nil {
		return err
	}
	if err := buildRelease(ctx); err != nil {
		return err
	}
	if err := buildStages(ctx); err != nil {
		return err
	}

	own, err := ownCgroups()
	if err != nil {
		return err
	}
	groups, err := own.child(filepath.Base(dir))
	defer func() { err = errors.Join(err, groups.remove()) }()
	if err != nil {
		return err
	}
	sandbox := exec.CommandContext(ctx, os.Args[0], os.Args[1:]...)
	sandbox.Env = sandboxEnv()
	sandbox.Stdout, sandbox.Stderr = os.Stdout, os.Stderr
	if err := startIsolated(sandbox, groups.add); err != nil {
		return err
	}
	return sandbox.Wait()
}

// sandboxEnv has nothing of the user's, such as a proxy or another cluster's credentials.
func sandboxEnv() []string {
	weed, _ := exec.LookPath("weed")
	interpreter, _ := exec.LookPath(python)
	libraries := tool("debian/usr/lib/x86_64-linux-gnu")
	return []string{
		roleEnv + "=sandbox",
		stateEnv + "=" + state(),
		toolsEnv + "=" + tool(""),
		testenv.RerunsEnv + "=" + os.Getenv(testenv.RerunsEnv),
		"HOME=" + state(),
		"TMPDIR=" + state(),
		"KUBECONFIG=" + state("kubeconfig"),
		"PATH=" + tool("kubernetes/bin") + ":" + tool("debian/usr/bin") + ":" + tool("debian/usr/sbin") + ":" +
			state("current/bin") + ":/usr/sbin:/usr/bin:/sbin:/bin:" + filepath.Dir(weed) + ":" + filepath.Dir(interpreter),
		"LD_LIBRARY_PATH=" + libraries + ":" + tool("debian/lib/x86_64-linux-gnu"),
		"XTABLES_LIBDIR=" + libraries + "/xtables",
	}
}
