package logstore

import (
	"errors"
	"fmt"
	"math"
	"math/bits"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Disk is what the log and the stable store share: whether a write is under way
// and since when, how long writes take, and the first failure, after which
// neither store is used again. On Linux a second fsync can report success for
// pages that the first one failed to write, and a write that was given up may
// still land later, so there is nothing to retry.
type Disk struct {
	Clock  BootClock
	onFail func(error) // called once

	Writing  atomic.Int64 // boot time at which the write under way began, or idle
	Deleting atomic.Int64 // the same for a truncation of the log
	latency  histogram

	once sync.Once
	err  atomic.Pointer[error]
}

// Idle is the start time of a write that is not in progress.
const Idle = math.MaxInt64

// NewDisk returns a Disk that calls onFail at the first failure.
func NewDisk(c BootClock, onFail func(error)) *Disk {
	d := &Disk{Clock: c, onFail: onFail}
	d.Writing.Store(Idle)
	d.Deleting.Store(Idle)
	return d
}

// Failed is the failure that ended the use of the stores. A nil Disk has none.
func (d *Disk) Failed() error {
	if d == nil {
		return nil
	}
	if p := d.err.Load(); p != nil {
		return *p
	}
	return nil
}

// fail ends the use of the stores and returns err, and what to do about it.
func (d *Disk) fail(err error) error {
	err = WithRemedy(err)
	d.once.Do(func() {
		d.err.Store(&err)
		d.onFail(err)
	})
	return err
}

// WithRemedy adds what to do to an error that a disk gave.
func WithRemedy(err error) error {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return fmt.Errorf("%w: free disk space, then restart this node", err)
	case errors.Is(err, unix.EIO), errors.Is(err, unix.EROFS):
		return fmt.Errorf("%w: the disk has failed; check the kernel log (dmesg), repair the disk and restart this node", err)
	}
	return err
}

// failAndExit is fail for the calls whose error makes raft panic. The goroutine
// of raft that met the failure ends here, quietly and with its deferred answers
// (which are refusals); the node has been told to stop.
func (d *Disk) failAndExit(err error) {
	d.fail(err)
	runtime.Goexit()
}

// Write runs one write of the log or the stable store.
func (d *Disk) Write(f func() error) error {
	if err := d.Failed(); err != nil {
		return err
	}
	begun := d.Clock.Boot()
	d.Writing.Store(begun)
	err := f()
	d.Writing.Store(Idle)
	d.latency.observe(time.Duration(d.Clock.Boot() - begun))
	return err
}

// Truncate runs one step of a truncation.
func (d *Disk) Truncate(f func() error) error {
	if err := d.Failed(); err != nil {
		return err
	}
	d.Deleting.Store(d.Clock.Boot())
	defer d.Deleting.Store(Idle)
	return f()
}

// Stalled is for how long the write under way has been waiting, 0 if there is
// none.
func (d *Disk) Stalled(now int64) time.Duration {
	return time.Duration(max(now-d.Writing.Load(), 0))
}

// histogram counts durations in buckets of powers of two of a microsecond.
type histogram struct {
	n   [40]atomic.Uint64
	sum atomic.Int64 // ns
}

func (h *histogram) observe(d time.Duration) {
	i := bits.Len64(uint64(max(d.Microseconds(), 0)))
	h.n[min(i, len(h.n)-1)].Add(1)
	h.sum.Add(int64(max(d, 0)))
}

// quantile is an upper bound on the q-th quantile; n is how many were counted.
func (h *histogram) quantile(q float64) (bound time.Duration, n uint64) {
	for i := range h.n {
		n += h.n[i].Load()
	}
	want := uint64(math.Ceil(q * float64(n)))
	var seen uint64
	for i := range h.n {
		if seen += h.n[i].Load(); seen >= want && n > 0 {
			return time.Duration(1<<i) * time.Microsecond, n
		}
	}
	return 0, n
}

// BootClock is a monotonic clock in nanoseconds.
type BootClock interface{ Boot() int64 }

// WriteLatency returns an upper bound on the q-th quantile of write times, and the number of writes.
func (d *Disk) WriteLatency(q float64) (time.Duration, uint64) { return d.latency.quantile(q) }

// WriteTimes returns how many writes took at most 2^i µs, for each i, and their total time.
func (d *Disk) WriteTimes() (upTo []uint64, sum time.Duration) {
	var n uint64
	for i := range d.latency.n {
		n += d.latency.n[i].Load()
		upTo = append(upTo, n)
	}
	return upTo, time.Duration(d.latency.sum.Load())
}
