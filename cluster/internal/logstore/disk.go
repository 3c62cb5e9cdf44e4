package logstore

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Disk tracks the writes of the log and the stable store: when the current one started, how long
// they take, and the first failure.
//
// After a failure neither store is used again, because a retry is not safe. On Linux, a second fsync
// can report success for pages that the first one failed to write, and an abandoned write may still
// reach the disk later.
type Disk struct {
	Clock  BootClock
	onFail func(error) // called once

	Writing  atomic.Int64 // Clock's time when the current Write started, or Idle
	Deleting atomic.Int64 // Clock's time when the current Truncate started, or Idle
	latency  histogram
	slowness slowness

	once sync.Once
	err  atomic.Pointer[error] // the first failure
}

// BootClock is a monotonic clock in nanoseconds.
type BootClock interface{ Boot() int64 }

// Idle is the value of Disk.Writing and Disk.Deleting while no such operation is in progress.
const Idle = math.MaxInt64

// NewDisk returns a Disk that calls onFail at the first failure.
func NewDisk(c BootClock, onFail func(error)) *Disk {
	d := &Disk{Clock: c, onFail: onFail}
	d.Writing.Store(Idle)
	d.Deleting.Store(Idle)
	return d
}

// Failed returns the first failure, or nil if there was none or d is nil.
func (d *Disk) Failed() error {
	if d == nil {
		return nil
	}
	if p := d.err.Load(); p != nil {
		return *p
	}
	return nil
}

// fail stops all further use of the stores. It returns err with advice for the operator.
func (d *Disk) fail(err error) error {
	err = WithRemedy(err)
	d.once.Do(func() {
		d.err.Store(&err)
		d.onFail(err)
	})
	return err
}

// WithRemedy adds advice for the operator to an error from a full or failed disk. It returns other
// errors unchanged.
func WithRemedy(err error) error {
	switch {
	case errors.Is(err, unix.ENOSPC), errors.Is(err, unix.EDQUOT):
		return fmt.Errorf("%w: free disk space, then restart this node", err)
	case errors.Is(err, unix.EIO), errors.Is(err, unix.EROFS):
		return fmt.Errorf("%w: the disk has failed; check the kernel log (dmesg), repair the disk and restart this node", err)
	}
	return err
}

// failAndExit calls fail, which tells the node to stop, and ends the calling goroutine. It is for
// the methods whose errors would make Raft panic. The goroutine's deferred calls still run, so Raft
// answers the request that it was handling with a refusal.
func (d *Disk) failAndExit(err error) {
	d.fail(err)
	runtime.Goexit()
}

// Write runs and times f, one write to the log or the stable store. After a failure it returns that
// failure instead. It does not record an error from f: the caller adds context and calls fail.
func (d *Disk) Write(f func() error) error {
	if err := d.Failed(); err != nil {
		return err
	}
	begun := d.Clock.Boot()
	d.Writing.Store(begun)
	err := f()
	ended := d.Clock.Boot()
	d.slowness.observe(begun, ended)
	d.Writing.Store(Idle)
	d.latency.observe(time.Duration(ended - begun))
	return err
}

// Truncate is like Write for one step of deleting entries, but is left out of the latency figures.
func (d *Disk) Truncate(f func() error) error {
	if err := d.Failed(); err != nil {
		return err
	}
	d.Deleting.Store(d.Clock.Boot())
	defer d.Deleting.Store(Idle)
	return f()
}

// Stalled returns how long the current Write has been running, or 0 if there is none.
func (d *Disk) Stalled(now int64) time.Duration {
	return time.Duration(max(now-d.Writing.Load(), 0))
}

// removeIfExists removes a file, and returns nil if there was none.
func removeIfExists(path string) error {
	err := os.Remove(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
