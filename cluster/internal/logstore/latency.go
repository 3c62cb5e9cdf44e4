package logstore

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// histogram counts durations. Each goes into the first bucket i for which it is below 2^i µs, or
// else into the last one.
type histogram struct {
	buckets [40]atomic.Uint64
	sum     atomic.Int64 // ns
}

func (h *histogram) observe(d time.Duration) {
	i := bits.Len64(uint64(max(d.Microseconds(), 0)))
	h.buckets[min(i, len(h.buckets)-1)].Add(1)
	h.sum.Add(int64(max(d, 0)))
}

// quantile returns an upper bound on the q-th quantile, and the number of durations counted.
func (h *histogram) quantile(q float64) (bound time.Duration, n uint64) {
	for i := range h.buckets {
		n += h.buckets[i].Load()
	}
	if n == 0 {
		return 0, 0
	}
	want := uint64(math.Ceil(q * float64(n)))
	var seen uint64
	for i := range h.buckets {
		seen += h.buckets[i].Load()
		if seen >= want {
			return time.Duration(1<<i) * time.Microsecond, n
		}
	}
	return 0, n
}

// WriteLatency returns an upper bound on the q-th quantile of write times, and the number of writes.
func (d *Disk) WriteLatency(q float64) (time.Duration, uint64) { return d.latency.quantile(q) }

// WriteTimes returns how many writes took at most 2^i µs, for each i, and their total time.
func (d *Disk) WriteTimes() (upTo []uint64, sum time.Duration) {
	var n uint64
	for i := range d.latency.buckets {
		n += d.latency.buckets[i].Load()
		upTo = append(upTo, n)
	}
	return upTo, time.Duration(d.latency.sum.Load())
}
