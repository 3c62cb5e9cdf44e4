package metrics

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// LatencyBuckets is the number of powers of two of µs, from 1 µs to 134 s, that latencies are counted by.
const LatencyBuckets = 28

// Command counts the calls of one command.
type Command struct {
	Rejected     atomic.Uint64 // before they were executed
	Errors       atomic.Uint64 // replies that were errors, of the rejected ones too
	Nanos        atomic.Uint64
	WaitedMicros atomic.Uint64                 // sum of latencies; unlike in Nanos, each call of a chunk counts its whole time
	latency      [LatencyBuckets]atomic.Uint64 // calls, those that were rejected too, by the power of two of µs that their latency is at most
}

// Add counts n calls of a chunk of total calls that took d.
func (t *Command) Add(n, total uint64, d time.Duration) {
	t.Nanos.Add(uint64(d) * n / total)
	us := (max(1, uint64(d)) + 999) / 1000
	t.WaitedMicros.Add(us * n)
	t.latency[min(bits.Len64(us-1), LatencyBuckets-1)].Add(n)
}

// Spread is latency at one moment: cumulative, and the number of all calls.
func (t *Command) Spread() (upTo [LatencyBuckets]uint64, calls uint64) {
	for i := range t.latency {
		calls += t.latency[i].Load()
		upTo[i] = calls
	}
	return upTo, calls
}

// Percentile is an upper bound, in µs, of the latency of a part of the calls.
func Percentile(upTo [LatencyBuckets]uint64, part float64) int64 {
	calls := upTo[LatencyBuckets-1]
	for i, n := range upTo {
		if float64(n) >= part*float64(calls) {
			return 1 << i
		}
	}
	return 1 << (LatencyBuckets - 1)
}
