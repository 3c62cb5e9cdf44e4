package envoy

import (
	"testing"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
)

func TestFlagsGoToTheUpstream(t *testing.T) {
	_, _, conn := start(t)
	for i, want := range []string{"OK", "OK Limitd-Flags=fast", "OVER_LIMIT"} {
		q := &rls.RateLimitRequest{Domain: "watched", Descriptors: []*common.RateLimitDescriptor{{}}}
		reply, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(t.Context(), q)
		must(t, err)
		got := reply.OverallCode.String()
		for _, h := range reply.RequestHeadersToAdd {
			got += " " + h.Key + "=" + h.Value
		}
		if got != want {
			t.Errorf("call %d: got %s, want %s", i+1, got, want)
		}
	}
}
