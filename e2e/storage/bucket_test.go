//go:build e2e

package storage

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
	"limitd/internal/testutil/testenv"
)

// bucketCluster is three nodes with --init-once, which back up under the test's name with a role's credentials.
type bucketCluster struct {
	t      *testing.T
	s3     *s3test.Server
	prefix string
	ports  []int
	nodes  []*framework.Process
}

func newBucketCluster(t *testing.T, s3 *s3test.Server) *bucketCluster {
	return &bucketCluster{t: t, s3: s3, prefix: t.Name(), ports: framework.ReservePorts(t, 6)}
}

func (c *bucketCluster) url() string { return "s3://" + s3test.Bucket + "/" + c.prefix }

// replace kills the nodes that still run, and starts empty ones.
func (c *bucketCluster) replace(flags ...string) {
	for _, p := range c.nodes {
		p.Kill()
	}
	c.nodes = nil
	peers := []string{framework.Addr(c.ports[3]), framework.Addr(c.ports[4]), framework.Addr(c.ports[5])}
	for i, peer := range peers {
		args := []string{"serve", "--listen", framework.Addr(c.ports[i]), "--peer-listen", peer, "--discover", strings.Join(peers, ","), "--backup-to", c.url(), "--init-once"}
		c.nodes = append(c.nodes, framework.LaunchProgram(c.t, framework.Binary, s3test.RoleEnv(c.s3.URL), c.t.TempDir(), peer, append(args, flags...)...))
	}
}

// startCLI starts a command with a static key.
func (c *bucketCluster) startCLI(args ...string) *framework.Process {
	return framework.LaunchProgram(c.t, framework.Binary, s3test.KeyEnv(c.s3.URL), c.t.TempDir(), "cli", append(args, "--addr", framework.Addr(c.ports[0]))...)
}

func (c *bucketCluster) cli(code int, text string, args ...string) {
	c.t.Helper()
	p := c.startCLI(args...)
	if got := p.Wait(time.Minute); got != code || !strings.Contains(p.Out.String(), text) {
		c.t.Fatalf("%q: code %d, want %d and %q", args, got, code, text)
	}
}

func (c *bucketCluster) logged(text string) (times int) {
	for _, p := range c.nodes {
		times += strings.Count(p.Out.String(), text)
	}
	return times
}

func (c *bucketCluster) awaitLog(text string, times int) {
	c.t.Helper()
	framework.Eventually(c.t, 2*time.Minute, "a node logs "+text, func() bool { return c.logged(text) >= times })
}

func (c *bucketCluster) dial(i int) framework.Client {
	client := framework.Dial(c.t, framework.Addr(c.ports[i]))
	framework.Eventually(c.t, time.Minute, "the cluster serves", func() bool { return client.IncrBy(c.t.Context(), "ready", 0).Err() == nil })
	return client
}

// stopUnderLoad stops the nodes a second apart, and returns the highest count that any has acknowledged.
func (c *bucketCluster) stopUnderLoad() int64 {
	var loads sync.WaitGroup
	counts := make([]int64, len(c.nodes))
	for i, p := range c.nodes {
		client := c.dial(i)
		loads.Go(func() {
			for ; p.Running(); time.Sleep(5 * time.Millisecond) {
				counts[i] = max(counts[i], client.Incr(c.t.Context(), "calls").Val())
			}
		})
	}
	for _, p := range c.nodes {
		time.Sleep(time.Second)
		p.Cmd.Process.Signal(syscall.SIGTERM)
	}
	for _, p := range c.nodes {
		if code := p.Wait(time.Minute); code != 0 {
			c.t.Errorf("%s exited with code %d", p.Name, code)
		}
	}
	loads.Wait()
	return slices.Max(counts)
}

func TestBucketOutlivesAllNodes(t *testing.T) {
	t.Parallel()
	c := newBucketCluster(t, s3test.Start(t))
	c.s3.Fail(s3test.Refuse)
	c.replace("--stop-timeout=10s", "--durability=async")
	c.awaitLog("there may be backups", 3)
	c.cli(2, "AccessDenied", "cluster", "init")

	// The marker is written, but the founder hears of a conflict. Its next attempt gets a 412.
	var written atomic.Bool
	c.s3.Fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Header.Get("If-None-Match") != "" && !written.Swap(true) {
			defer w.WriteHeader(http.StatusConflict)
			w = httptest.NewRecorder()
		}
		next.ServeHTTP(w, r)
	})
	for range 2 {
		acknowledged := c.stopUnderLoad()
		c.replace("--stop-timeout=10s")
		c.awaitLog("has backups", 3)
		c.cli(2, "--from "+c.url(), "cluster", "init")
		c.cli(0, " old)", "cluster", "init", "--from", c.url())
		if got, err := c.dial(0).Get(t.Context(), "calls").Int64(); err != nil || got < acknowledged {
			t.Fatalf("%d calls were acknowledged, and %d restored: %v", acknowledged, got, err)
		}
	}
	if !written.Load() {
		t.Error("the marker was written without a condition")
	}
	c.cli(0, "Start it", "snapshot", "restore", c.url(), "--data-dir", "data", "--node", "n1")

	for _, p := range c.nodes {
		p.Kill()
	}
	time.Sleep(time.Second) // S3's times are whole seconds
	c.s3.Write(c.prefix+"/stopping-20200101T000000Z-n1", "\n")
	c.cli(0, "without a final backup", "snapshot", "inspect", c.url())

	stranger := "v1-20200101T000000Z-" + strings.Repeat("f", 32) + "-g1-t1-i9-from-none-4-AAAAAAAA.snapshot"
	c.s3.Write(c.prefix+"/"+stranger, "text")
	c.cli(2, stranger, "snapshot", "inspect", c.url())
}

// The only survivor has restarted without a quorum, so it has applied none of its log. A restore has already chosen an
// older backup, and its nodes arrive while the survivor's slow upload is under way.
func TestBucketRestoreWaitsForTheLastSurvivor(t *testing.T) {
	t.Parallel()
	old := newBucketCluster(t, s3test.Start(t))
	old.replace("--stop-timeout=30s")
	old.awaitLog("uploaded a backup", 1)
	testenv.Must(t, old.dial(0).IncrBy(t.Context(), "calls", 101).Err())
	leader := old.nodes[slices.IndexFunc(old.nodes, func(p *framework.Process) bool { return strings.Contains(p.Out.String(), "uploaded a backup") })]
	for _, p := range old.nodes {
		p.Kill()
	}
	survivor := restart(leader)

	c := newBucketCluster(t, old.s3)
	c.replace()
	c.nodes[2].Kill()
	restore := c.startCLI("cluster", "init", "--from", c.url())
	restore.AwaitLog("using s3://")
	c.s3.Fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, ".snapshot") {
			time.Sleep(6 * time.Second)
		}
		next.ServeHTTP(w, r)
	})
	survivor.Cmd.Process.Signal(syscall.SIGTERM)
	survivor.AwaitLog("stopping for a final backup")
	restart(c.nodes[2])
	restore.AwaitLog("has started")
	if got := c.dial(0).Get(t.Context(), "calls").Val(); got != "101" {
		t.Errorf("the restored count is %q", got)
	}
}

func restart(old *framework.Process) *framework.Process {
	p := framework.LaunchProgram(old.T, framework.Binary, old.Cmd.Env, old.Cmd.Dir, old.Name, old.Cmd.Args[1:]...)
	p.AwaitLog("msg=serving")
	return p
}

func TestBucketWithAnothersMarkerNeedsAnOperator(t *testing.T) {
	t.Parallel()
	c := newBucketCluster(t, s3test.Start(t))
	c.s3.Fail(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Header.Get("If-None-Match") != "" { // another founder is quicker
			c.s3.Write(c.prefix+"/founder", "other-12345678\n")
		}
		next.ServeHTTP(w, r)
	})
	c.replace()
	c.awaitLog("has been used before", 3)
	c.replace()
	c.awaitLog("has been used before", 3)
	c.cli(2, "has no backup", "cluster", "init", "--from", c.url())
	c.cli(0, "has started", "cluster", "init")
}
