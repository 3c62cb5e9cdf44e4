//go:build e2e || race

package failover

import (
	"net/http"
	"strings"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"limitd/e2e/framework"
)

func TestAsyncLosesNothingWithoutAFailure(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		c := framework.NewCluster(t, size, asyncSettings)
		c.StartAll()
		tr := framework.StartTraffic(t, 3, framework.TwoKeys, c.Nodes...)
		answersEarly(c, "the traffic", func() {})
		if size > 1 {
			conn := framework.Dial(t, c.Leader().Addr).Conn()
			defer conn.Close()
			answersEarly(c, "a write", func() { conn.Incr(t.Context(), "n") })
			if _, stderr, code := framework.RunCLI(t, "cluster", "transfer", "--addr", c.Nodes[0].Addr); code != 0 {
				t.Fatal(stderr)
			}
			tr.AwaitAdmissions("after the transfer")
			if got, err := conn.Do(t.Context(), "WAITAOF", 1, 1, 0).Int64Slice(); err != nil || got[0] != 1 || got[1] != 1 {
				t.Errorf("WAITAOF after a transfer: %v, %v", got, err)
			}
		}
		c.Leader().Terminate()
		c.StartAll()
		tr.AwaitAdmissions("after the restart")
		tr.Check(c.Nodes[0])
	}
}

func TestAsyncOverEveryProtocol(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "[limits]\nrequest_timeout = '8s'\nleader_wait = '8s'")
	url, grpcAddr := c.EnableHTTP()[c.Nodes[1]], framework.Addr(framework.ReservePorts(t, 1)[0])
	c.Nodes[2].Args = append(c.Nodes[2].Args, "--grpc-listen", grpcAddr)
	c.StartAll()
	const document = "[policy.d]\ndurability = 'async'\n[[policy.d.rule]]\nname = 'r'\nby = 'user'\nlimits = '1000000/d'"
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return c.Nodes[0].Client.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	conn, err := grpc.NewClient(grpcAddr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	if c.Nodes[0].Client.MustThrottle("k", 1000, 1, 1, 1); earlyAnswers(c) != 0 {
		t.Fatal("a call outside the policy was answered early")
	}
	answersEarly(c, "RESP", func() { c.Nodes[0].Client.Do(t.Context(), "RL.CHECK", "d", "user=ann") })
	answersEarly(c, "HTTP", func() {
		if res, err := http.Post(url+"/v1/check/d", "application/json", strings.NewReader(`{"attributes": {"user": "ann"}}`)); err == nil {
			res.Body.Close()
		}
	})
	answersEarly(c, "gRPC", func() {
		rls.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &rls.RateLimitRequest{
			Domain: "d", Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: "ann"}}}},
		})
	})
}

func TestDurabilityOfAUser(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 1, "requirepass = 'admin-secret'\n[limits]\ndurability = 'async'\n"+
		"[[user]]\nname = 'bank'\npassword = 'bank-secret'\ncommands = ['limit']\ndurability = 'sync'")
	nd := c.Nodes[0]
	nd.Client.Options().Password = "admin-secret"
	c.StartAll()
	answersEarly(c, "the default user", func() { nd.Client.MustThrottle("k", 1000, 1, 1, 1) })

	bank, before := framework.Dial(t, nd.Addr), earlyAnswers(c)
	bank.Options().Username, bank.Options().Password = "bank", "bank-secret"
	if bank.MustThrottle("k", 1000, 1, 1, 1); earlyAnswers(c) != before {
		t.Error("a synchronous user was answered early")
	}
}
