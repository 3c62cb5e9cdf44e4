//go:build latency

package framework

func init() { boundsLatency = true }
