//go:build e2e

package frontend

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testcert"
)

// Each protocol calls another node, over TLS, under an imported policy.
func TestProtocolsShareOneCount(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "[limits]\nrequest_timeout = '8s'\nleader_wait = '8s'")
	ca := testcert.NewCA(c.Dir, "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	url, grpcAddr := strings.Replace(c.EnableHTTP()[c.Nodes[1]], "http", "https", 1), framework.Addr(framework.ReservePorts(t, 1)[0])
	c.Nodes[2].Args = append(c.Nodes[2].Args, "--grpc-listen", grpcAddr)
	for _, nd := range c.Nodes {
		nd.Args = append(nd.Args, "--tls-cert", cert.CertFile, "--tls-key", cert.KeyFile)
		nd.Client.Client = redis.NewClient(&redis.Options{Addr: nd.Addr, TLSConfig: ca.Trust(), MaxRetries: -1, DialerRetries: 1, ReadTimeout: time.Minute})
		defer nd.Client.Close()
	}
	c.StartAll()

	file := filepath.Join(c.Dir, "limits.yaml")
	if err := os.WriteFile(file, []byte("{domain: d, descriptors: [{key: user, rate_limit: {unit: year, requests_per_unit: 3}}]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	document, differences, code := framework.RunCLI(t, "policy", "import", "--envoy", file)
	if code != 0 || !strings.Contains(differences, "difference: a denied request") {
		t.Fatalf("import: exit code %d: %s", code, differences)
	}
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return c.Nodes[0].Client.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })

	conn, err := grpc.NewClient(grpcAddr, grpc.WithTransportCredentials(credentials.NewTLS(ca.Trust())))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	web := http.Client{Transport: &http.Transport{TLSClientConfig: ca.Trust()}}
	for _, want := range []struct {
		grpc rls.RateLimitResponse_Code
		http int
		resp int64
	}{{rls.RateLimitResponse_OK, 200, 1}, {rls.RateLimitResponse_OVER_LIMIT, 429, 0}} {
		reply, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), &rls.RateLimitRequest{
			Domain: "d", Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: "ann"}}}},
		})
		if reply.GetOverallCode() != want.grpc {
			t.Fatalf("gRPC: %v, %v", reply, err)
		}
		res, err := web.Post(url+"/v1/check/d", "application/json", strings.NewReader(`{"attributes": {"descriptor": "user", "user": "ann"}}`))
		if err != nil || res.StatusCode != want.http {
			t.Fatalf("HTTP: %v, %v", res, err)
		}
		res.Body.Close()
		if fields, err := c.Nodes[0].Client.Do(t.Context(), "RL.CHECK", "d", "descriptor=user", "user=ann").Slice(); err != nil || fields[0] != want.resp {
			t.Fatalf("RESP: %v, %v", fields, err)
		}
	}
}
