package prom

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestANodeWithoutWebhooksExportsNone(t *testing.T) {
	samples := make(chan prometheus.Metric, 1)
	collector{}.webhooks(samples)
	if len(samples) != 0 {
		t.Errorf("got %v", (<-samples).Desc())
	}
}
