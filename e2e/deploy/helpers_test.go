//go:build deploy

package deploy

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
)

// shellBlocks are the blocks that a reader is to paste.
func shellBlocks(markdown string) []string {
	var blocks []string
	for {
		_, rest, ok := strings.Cut(markdown, "\n```sh\n")
		if !ok {
			return blocks
		}
		block, after, _ := strings.Cut(rest, "\n```")
		blocks, markdown = append(blocks, block), after
	}
}

// proxyOnHub starts a proxy, and returns a client of it that never retries.
func proxyOnHub(l *netns.LAN, flags string) (*framework.Process, *redis.Client) {
	proxy := l.Hub.Start(nil, append([]string{framework.Binary, "proxy", "--listen", "127.0.0.1:6390"}, strings.Fields(flags)...)...)
	proxy.AwaitLog("found the leader")
	return proxy, hubClient(l, "6390", "pw")
}

// hubClient returns a client of a port on the hub's loopback. It never retries.
func hubClient(l *netns.LAN, port, password string) *redis.Client {
	l.Names.Store("proxy", "127.0.0.1")
	client := redis.NewClient(&redis.Options{
		Addr: "127.0.0.1:1", Password: password, Protocol: 2, MaxRetries: -1, ReadTimeout: time.Minute,
		Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return l.Dial(ctx, network, "proxy:"+port)
		},
	})
	l.T.Cleanup(func() { client.Close() })
	return client
}

const (
	chartDigest = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

	// allChartObjects turns on every object that helm template can render.
	allChartObjects = " --set policy=p,backup.enabled=true,backup.existingClaim=b,idle.volume=scratch,serviceAccount.create=true" +
		",serviceMonitor.enabled=true,prometheusRule.enabled=true" +
		",networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.app=client"
)

const chartDir = "../../deploy/helm/limitd"

// selfSigned writes a certificate that is its own CA and is valid for two days.
func selfSigned(t *testing.T, names string) (cert, key string) {
	dir := t.TempDir()
	framework.MustRun(t, dir, "openssl", strings.Fields("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=limitd -out cert -keyout key -addext subjectAltName="+names)...)
	return dir + "/cert", dir + "/key"
}

// TestDeployPublish runs the whole of `make dist`.
var makeDist = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("make", "-C", "../..", "dist-packages", "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+filepath.Join(framework.BuildDir, "dist")).CombinedOutput()
})

// distFile returns the file with a suffix that `make dist` builds for this machine.
func distFile(t testing.TB, suffix string) string {
	t.Helper()
	if out, err := makeDist(); err != nil {
		t.Fatalf("make dist: %v\n%s", err, out)
	}
	files, _ := filepath.Glob(filepath.Join(framework.BuildDir, "dist", "*"+suffix))
	if len(files) != 1 {
		t.Fatalf("make dist wrote %q for %s", files, suffix)
	}
	return files[0]
}

var setupDist = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("../../.ci/setup-dist")
	cmd.Stderr = os.Stderr
	return cmd.Output()
})

// distTool returns the path of a file that .ci/setup-dist fetches.
func distTool(t *testing.T, path string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "needs root")
	}
	for _, program := range []string{"micromamba", "mmdebstrap", "npm"} {
		testenv.Program(t, program)
	}
	dir, err := setupDist()
	if err != nil {
		t.Fatalf(".ci/setup-dist: %v", err)
	}
	return filepath.Join(strings.TrimSpace(string(dir)), path)
}
