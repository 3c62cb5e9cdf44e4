//go:build sick

package sick

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"limitd/e2e/framework"
)

// checkRate is the number of policy checks a second in each load.
const checkRate = 10

// startProxyChecks checks a policy through the proxy.
func startProxyChecks(c *cluster, policy string) load {
	return startLoad(c.t, "proxy/"+policy, checkRate, checkRESP(c.dial(c.proxy, nil), policy))
}

// startDirectChecks checks a policy at a node, over each protocol.
func startDirectChecks(c *cluster, n node, policy string) []load {
	suffix := "@" + n.ID() + "/" + policy
	return []load{
		startLoad(c.t, "RESP"+suffix, checkRate, checkRESP(n.client, policy)),
		startLoad(c.t, "HTTP"+suffix, checkRate, checkHTTP(c, n, policy)),
		startLoad(c.t, "Envoy"+suffix, checkRate, checkEnvoy(c, n, policy)),
	}
}

func outcomeOfReason(reason string) outcome {
	switch reason {
	case "ok":
		return admitted
	case "degraded":
		return failedOpen
	}
	return outcome(reason)
}

func checkRESP(client framework.Client, policy string) call {
	const reasonField = 8
	return func(ctx context.Context, _ int) outcome {
		reply, err := client.Do(ctx, "RL.CHECK", policy, "user=ann").Slice()
		if code := framework.ErrorCode(err); code != "" {
			return outcomeOfCode(code)
		}
		if err != nil {
			return outcome(err.Error())
		}
		return outcomeOfReason(fmt.Sprint(reply[reasonField]))
	}
}

func checkHTTP(c *cluster, n node, policy string) call {
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: c.tls, MaxIdleConnsPerHost: 64}}
	c.t.Cleanup(client.CloseIdleConnections)
	url := fmt.Sprintf("https://default:%s@%s/v1/check/%s", password, n.addr(httpPort), policy)
	return func(ctx context.Context, _ int) outcome {
		code, body, err := fetch(ctx, client, http.MethodPost, url, `{"attributes": {"user": "ann"}}`)
		if err != nil {
			return outcome(err.Error())
		}
		var reply struct {
			Reason string
			Error  struct{ Code string }
		}
		if err := json.Unmarshal(body, &reply); err != nil {
			return outcome(err.Error())
		}
		if code != http.StatusOK {
			return outcomeOfCode(strings.ToUpper(reply.Error.Code))
		}
		return outcomeOfReason(reply.Reason)
	}
}

// checkEnvoy reports the answer of on_error as admitted, which is how Envoy sees it.
func checkEnvoy(c *cluster, n node, policy string) call {
	conn, err := grpc.NewClient(n.addr(grpcPort), grpc.WithNoProxy(), grpc.WithTransportCredentials(credentials.NewTLS(c.tls)))
	must(c.t, err)
	c.t.Cleanup(func() { conn.Close() })
	request := &rls.RateLimitRequest{
		Domain:      policy,
		Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: "ann"}}}},
	}
	return func(ctx context.Context, _ int) outcome {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+password)
		reply, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(ctx, request)
		switch status.Code(err) {
		case codes.OK:
			return outcomeOfReason(strings.ToLower(reply.OverallCode.String()))
		case codes.Unavailable:
			return unavailable
		case codes.DeadlineExceeded:
			return inDoubt
		}
		return outcome(err.Error())
	}
}
