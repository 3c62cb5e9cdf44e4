//go:build e2e

package e2e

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

	"limitd/internal/testutil/testcert"
)

// Each protocol calls another node, over TLS, under an imported policy.
func TestProtocolsShareOneCount(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "[limits]\nrequest_timeout = '8s'\nleader_wait = '8s'")
	ca := testcert.NewCA(c.dir, "ca")
	cert := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	url, grpcAddr := strings.Replace(c.withHTTP()[c.nodes[1]], "http", "https", 1), addr(reservePorts(t, 1)[0])
	c.nodes[2].args = append(c.nodes[2].args, "--grpc-listen", grpcAddr)
	for _, nd := range c.nodes {
		nd.args = append(nd.args, "--tls-cert", cert.CertFile, "--tls-key", cert.KeyFile)
		nd.r.Client = redis.NewClient(&redis.Options{Addr: nd.resp, TLSConfig: ca.Trust(), MaxRetries: -1, DialerRetries: 1, ReadTimeout: time.Minute})
		defer nd.r.Close()
	}
	c.startAll()

	file := filepath.Join(c.dir, "limits.yaml")
	if err := os.WriteFile(file, []byte("{domain: d, descriptors: [{key: user, rate_limit: {unit: year, requests_per_unit: 3}}]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	document, differences, code := limitd(t, "policy", "import", "--envoy", file)
	if code != 0 || !strings.Contains(differences, "difference: a denied request") {
		t.Fatalf("import: exit code %d: %s", code, differences)
	}
	eventually(t, time.Minute, "the policy is applied", func() bool { return c.nodes[0].r.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })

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
		if fields, err := c.nodes[0].r.Do(t.Context(), "RL.CHECK", "d", "descriptor=user", "user=ann").Slice(); err != nil || fields[0] != want.resp {
			t.Fatalf("RESP: %v, %v", fields, err)
		}
	}
}
