package envoy

import (
	"errors"
	"testing"

	pb "google.golang.org/grpc/health/grpc_health_v1"
)

func TestStickyHealthOutlastsTheQuorum(t *testing.T) {
	for _, wasReady := range []bool{false, true} {
		h := health{ready: func() error { return errors.New("no quorum") }, wasReady: func() bool { return wasReady }}
		if sticky := h.status("sticky"); (sticky == pb.HealthCheckResponse_SERVING) != wasReady || h.status("") != pb.HealthCheckResponse_NOT_SERVING {
			t.Errorf("was ready %v: sticky is %v, and the default %v", wasReady, sticky, h.status(""))
		}
	}
}
