package envoy

import (
	"context"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	pb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// health reports the node's readiness. It needs no login.
type health struct {
	pb.UnimplementedHealthServer
	ready    func() error
	wasReady func() bool // for the service "sticky", which is like /readyz?sticky
}

func (h health) status(service string) pb.HealthCheckResponse_ServingStatus {
	switch {
	case service == "sticky" && h.wasReady():
	case service != "" && service != "sticky" && service != "ratelimit" && service != rls.RateLimitService_ServiceDesc.ServiceName:
		return pb.HealthCheckResponse_SERVICE_UNKNOWN
	case h.ready() != nil:
		return pb.HealthCheckResponse_NOT_SERVING
	}
	return pb.HealthCheckResponse_SERVING
}

func (h health) Check(_ context.Context, q *pb.HealthCheckRequest) (*pb.HealthCheckResponse, error) {
	now := h.status(q.Service)
	if now == pb.HealthCheckResponse_SERVICE_UNKNOWN {
		return nil, status.Error(codes.NotFound, "unknown service")
	}
	return &pb.HealthCheckResponse{Status: now}, nil
}

func (h health) Watch(q *pb.HealthCheckRequest, stream pb.Health_WatchServer) error {
	for last := pb.HealthCheckResponse_UNKNOWN; ; {
		if now := h.status(q.Service); now != last {
			if err := stream.Send(&pb.HealthCheckResponse{Status: now}); err != nil {
				return err
			}
			last = now
		}
		select {
		case <-stream.Context().Done():
			return stream.Context().Err()
		case <-time.After(time.Second):
		}
	}
}
