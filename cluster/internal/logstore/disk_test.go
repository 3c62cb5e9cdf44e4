package logstore

import (
	"testing"
	"time"
)

func TestLatencyQuantile(t *testing.T) {
	var h histogram
	if q, n := h.quantile(0.99); q != 0 || n != 0 {
		t.Errorf("of nothing: %s of %d", q, n)
	}
	for range 98 {
		h.observe(900 * time.Microsecond)
	}
	h.observe(40 * time.Millisecond)
	h.observe(40 * time.Millisecond)
	if q, n := h.quantile(0.5); q < 900*time.Microsecond || q > 2*time.Millisecond || n != 100 {
		t.Errorf("the median is %s of %d", q, n)
	}
	if q, _ := h.quantile(0.99); q < 40*time.Millisecond || q > 80*time.Millisecond {
		t.Errorf("the 99th percentile is %s", q)
	}
}
