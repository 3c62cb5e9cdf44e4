//go:build e2e

package failover

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testcert"
)

// startRedisCounters starts a limit, a script and a transaction, each on a connection of its own.
func startRedisCounters(cs *framework.Counters, r *redis.Client, prefix string) {
	const burst = 1_000_000
	ctx := cs.T.Context()
	limit, script, multi := r.Conn(), r.Conn(), r.Conn()
	cs.Start(prefix+"limit", func(n int64) error {
		reply, err := limit.Do(ctx, "CL.THROTTLE", prefix+"limit", burst-1, 1, 3600).Int64Slice()
		if err != nil {
			return err
		}
		return framework.CompareCount(burst-reply[2], n, nil)
	})
	cs.Start(prefix+"script", func(n int64) error {
		got, err := script.Eval(ctx, "return redis.call('incr', KEYS[1])", []string{prefix + "script"}).Int64()
		return framework.CompareCount(got, n, err)
	})
	cs.Start(prefix+"transaction", func(n int64) error {
		for _, command := range [][]any{{"WATCH", prefix + "tx"}, {"MULTI"}, {"INCR", prefix + "tx"}} {
			if err := multi.Do(ctx, command...).Err(); err != nil {
				return err
			}
		}
		reply, err := multi.Do(ctx, "EXEC").Int64Slice()
		if err != nil {
			return err
		}
		return framework.CompareCount(reply[0], n, nil)
	})
}

func TestCallsToASurvivingNodeTakeEffectOnce(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "[limits]\nrequest_timeout = '20s'\nleader_wait = '20s'")
	urls, grpcAddr, survivor := c.EnableHTTP(), framework.Addr(framework.ReservePorts(t, 1)[0]), c.Nodes[2]
	survivor.Args = append(survivor.Args, "--grpc-listen", grpcAddr)
	c.StartAll()
	c.MakeLeader(c.Nodes[0])
	const size = 1_000_000
	document := fmt.Sprintf("[policy.d]\nrule = [{name = 'r', by = 'user', limits = 'log:%d/1d'}]", size)
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return survivor.Client.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	conn, err := grpc.NewClient(grpcAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	r := redis.NewClient(&redis.Options{Addr: survivor.Addr, MaxRetries: -1, ReadTimeout: time.Minute})
	defer r.Close()

	cs := &framework.Counters{T: t}
	defer cs.Stop()
	startRedisCounters(cs, r, "")
	cs.Start("Envoy", func(n int64) error {
		reply, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &rls.RateLimitRequest{
			Domain: "d", Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: "envoy"}}}},
		})
		if err != nil {
			return err
		}
		return framework.CompareCount(size-int64(reply.Statuses[0].LimitRemaining), n, nil)
	})
	cs.Start("HTTP", func(n int64) error {
		var reply struct{ Remaining int64 }
		res, err := http.Post(urls[survivor]+"/v1/check/d", "application/json", strings.NewReader(`{"attributes": {"user": "http"}}`))
		if err != nil {
			return err
		}
		defer res.Body.Close()
		err = json.NewDecoder(res.Body).Decode(&reply)
		return framework.CompareCount(size-reply.Remaining, n, err)
	})
	cs.AwaitProgress()
	c.Nodes[0].Kill()
	cs.AwaitProgress()
}

// The proxy reaches the nodes over TLS with a client certificate, and its clients log in on a Unix socket.
func TestProxyKeepsItsClientsThroughARollingUpgrade(t *testing.T) {
	t.Parallel()
	next := framework.BuildWithTag(t, "nextformat")
	c := framework.NewCluster(t, 3, "[[user]]\nname = 'app'\npasswords_file = 'pw'\ncommands = ['limit', 'data', 'script', 'read']")
	if err := os.WriteFile(filepath.Join(c.Dir, "pw"), []byte("s3cret1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ca, valid := testcert.NewCA(c.Dir, "ca"), time.Now().Add(time.Hour)
	cert, own := ca.Issue("node", valid, "localhost"), ca.Issue("proxy", valid)
	trust := ca.Trust()
	trust.Certificates, trust.ServerName = append(trust.Certificates, own.Certificate), "localhost"
	var names []string
	for _, nd := range c.Nodes {
		nd.Args = append(nd.Args, "--tls-cert", cert.CertFile, "--tls-key", cert.KeyFile, "--tls-client-ca", ca.CertFile)
		nd.Client.Client = redis.NewClient(&redis.Options{Addr: nd.Addr, TLSConfig: trust, Username: "app", Password: "s3cret1", MaxRetries: -1, DialerRetries: 1})
		defer nd.Client.Close()
		names = append(names, "localhost:"+framework.PortOf(nd.Addr))
	}
	c.StartAll()

	socket, web := filepath.Join(t.TempDir(), "s"), framework.Addr(framework.ReservePorts(t, 1)[0])
	stale, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		t.Fatal(err)
	}
	stale.SetUnlinkOnClose(false) // as after a kill
	stale.Close()
	proxy := framework.Launch(t, c.Dir, "proxy", "proxy", "--addr", strings.Join(names, ","), "--listen", "unix:"+socket, "--http-listen", web,
		"--cacert", ca.CertFile, "--cert", own.CertFile, "--key", own.KeyFile, "--timeout", "30s")
	framework.AwaitHTTP(t, "http://"+web+"/metrics", 200, "limitd_proxy_nodes_up 3")
	framework.AwaitHTTP(t, "http://"+web+"/metrics", 200, "limitd_proxy_can_resend 1")
	proxy.Cmd.Process.Signal(syscall.SIGHUP)
	proxy.AwaitLog("reloaded the certificates")

	cs := &framework.Counters{T: t}
	defer cs.Stop()
	for _, protocol := range []int{2, 3} {
		r := redis.NewClient(&redis.Options{
			Network: "unix", Addr: socket, Protocol: protocol, Username: "app", Password: "s3cret1", DB: protocol, MaxRetries: -1, ReadTimeout: time.Minute,
		})
		defer r.Close()
		startRedisCounters(cs, r, fmt.Sprint("resp", protocol))
	}
	for _, nd := range c.Nodes {
		cs.AwaitProgress()
		nd.Terminate()
		cs.AwaitProgress()
		c.StartBuild(next, nd)
		c.AwaitReady(nd)
	}
	framework.Eventually(t, 20*time.Second, "the next feature level", func() bool { return c.Leader().Client.WritesEntry() == framework.NextEntry })
	cs.AwaitProgress()
	cs.Stop()

	proxy.Terminate()
	if _, err := os.Stat(socket); err == nil {
		t.Error("the socket is left behind")
	}
}

func TestProxyRefusesBadFlags(t *testing.T) {
	t.Parallel()
	node, listen := framework.Addr(framework.ReservePorts(t, 1)[0]), framework.Addr(framework.ReservePorts(t, 1)[0])
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for flags, want := range map[string]string{
		"--addr=":                                    "--addr is required",
		"--addr 127.0.0.1:0":                         "needs a port",
		"--addr " + listen:                           "the proxy's own address",
		"--addr redis://u:hidden@" + node:            "has a login or a database",
		"--listen 0.0.0.0:" + framework.PortOf(node): "pass --insecure",
		"--listen unix:" + file:                      "address already in use",
		"--listen unix:":                             "expected a path",
		"--timeout 10ms":                             "expected 500ms to 5m",
		"--max-clients 0":                            "expected 1 to",
		"--max-request-bytes lots":                   "expected 64KiB to 1GiB",
		"--max-buffers 1MiB":                         "at least 4 times",
		"--cacert " + file:                           file,
		"--password x":                               "--password",
	} {
		_, stderr, code := framework.RunCLI(t, append([]string{"proxy", "--addr", node, "--listen", listen}, strings.Fields(flags)...)...)
		if code != 2 || !strings.Contains(stderr, want) || strings.Contains(stderr, "hidden") {
			t.Errorf("%s: exit code %d: %s", flags, code, stderr)
		}
	}
}
