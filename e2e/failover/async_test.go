//go:build e2e || race

package e2e

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// Without fast failover, a busy machine does not depose a leader.
const asyncSettings = "[raft]\nfast_failover = false\n[limits]\ndurability = 'async'\nrequest_timeout = '8s'\nleader_wait = '8s'"

// earlyAnswers is how many calls the running nodes have answered before their commit.
func (c *cluster) earlyAnswers() (n int) {
	for _, nd := range c.nodes {
		if nd.running() {
			calls, _ := strconv.Atoi(nd.r.info()["async_calls"])
			n += calls
		}
	}
	return n
}

// answersEarly repeats a call until the leader answers it before its commit.
func (c *cluster) answersEarly(what string, call func()) {
	c.t.Helper()
	before := c.earlyAnswers()
	eventually(c.t, 20*time.Second, what+" is answered early", func() bool {
		call()
		return c.earlyAnswers() > before
	})
}

func TestAsyncLosesNothingWithoutAFailure(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		c := newCluster(t, size, asyncSettings)
		c.startAll()
		tr := startTraffic(t, 3, twoKeys, c.nodes...)
		c.answersEarly("the traffic", func() {})
		if size > 1 {
			conn := dial(t, c.leader().resp).Conn()
			defer conn.Close()
			c.answersEarly("a write", func() { conn.Incr(t.Context(), "n") })
			if _, stderr, code := limitd(t, "cluster", "transfer", "--addr", c.nodes[0].resp); code != 0 {
				t.Fatal(stderr)
			}
			tr.flows("after the transfer")
			if got, err := conn.Do(t.Context(), "WAITAOF", 1, 1, 0).Int64Slice(); err != nil || got[0] != 1 || got[1] != 1 {
				t.Errorf("WAITAOF after a transfer: %v, %v", got, err)
			}
		}
		c.leader().terminate()
		c.startAll()
		tr.flows("after the restart")
		tr.check(c.nodes[0])
	}
}

func TestAsyncOverEveryProtocol(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "[limits]\nrequest_timeout = '8s'\nleader_wait = '8s'")
	url, grpcAddr := c.withHTTP()[c.nodes[1]], addr(reservePorts(t, 1)[0])
	c.nodes[2].args = append(c.nodes[2].args, "--grpc-listen", grpcAddr)
	c.startAll()
	const document = "[policy.d]\ndurability = 'async'\n[[policy.d.rule]]\nname = 'r'\nby = 'user'\nlimits = '1000000/d'"
	eventually(t, time.Minute, "the policy is applied", func() bool { return c.nodes[0].r.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	conn, err := grpc.NewClient(grpcAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	if c.nodes[0].r.mustThrottle("k", 1000, 1, 1, 1); c.earlyAnswers() != 0 {
		t.Fatal("a call outside the policy was answered early")
	}
	c.answersEarly("RESP", func() { c.nodes[0].r.Do(t.Context(), "RL.CHECK", "d", "user=ann") })
	c.answersEarly("HTTP", func() {
		if res, err := http.Post(url+"/v1/check/d", "application/json", strings.NewReader(`{"attributes": {"user": "ann"}}`)); err == nil {
			res.Body.Close()
		}
	})
	c.answersEarly("gRPC", func() {
		rls.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &rls.RateLimitRequest{
			Domain: "d", Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: "ann"}}}},
		})
	})
}

func TestDurabilityOfAUser(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "requirepass = 'admin-secret'\n[limits]\ndurability = 'async'\n"+
		"[[user]]\nname = 'bank'\npassword = 'bank-secret'\ncommands = ['limit']\ndurability = 'sync'")
	nd := c.nodes[0]
	nd.r.Options().Password = "admin-secret"
	c.startAll()
	c.answersEarly("the default user", func() { nd.r.mustThrottle("k", 1000, 1, 1, 1) })

	bank, before := dial(t, nd.resp), c.earlyAnswers()
	bank.Options().Username, bank.Options().Password = "bank", "bank-secret"
	if bank.mustThrottle("k", 1000, 1, 1, 1); c.earlyAnswers() != before {
		t.Error("a synchronous user was answered early")
	}
}
