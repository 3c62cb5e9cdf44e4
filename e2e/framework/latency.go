//go:build latency

package e2e

func init() { boundsLatency = true }
