package clock

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"limitd/internal/base/osutil"
)

// bootTime is CLOCK_BOOTTIME without its system call, which takes up to 0.6 µs, and of which
// a single admission would make three.
//
// The boot clock is the monotonic clock and all the time that the machine has slept. When
// a machine sleeps, its wall clock gets ahead of the monotonic clock by as much. time.Now
// reads those two without a system call; while they are as far apart as before, so are
// the boot clock and the monotonic one. When they are not, because the machine slept or
// somebody set the date, the system is asked. Slewing (NTP) changes both alike. A sleep goes
// unseen if the date is set back by as much, to 0.1 ms, before anybody asks for the time;
// a node asks ten times a second.
type bootTime struct {
	read func() (r clocks, ok bool) // not ok: the monotonic clock cannot be read this way
	ask  func() int64               // CLOCK_BOOTTIME, ns, by system call

	ahead atomic.Pointer[lead]
	mu    sync.Mutex // of who changes it
}

// clocks are both clocks at one moment: ns since 1970, and since some moment of this process.
type clocks struct{ wall, monotonic int64 }

// lead is how far clocks are ahead of the monotonic one: ns.
type lead struct{ wall, boot int64 }

// unseenSleep is how much sleep, in all, may go unseen until the machine sleeps longer.
const unseenSleep = 100 * time.Microsecond

func same(a, b int64) bool { return time.Duration(a-b).Abs() < unseenSleep }

// now is never ahead of the boot clock, and behind it by what asking takes and unseen sleep.
func (b *bootTime) now() int64 {
	r, ok := b.read()
	if !ok {
		return b.ask()
	}
	if l := b.ahead.Load(); l != nil && same(r.wall-r.monotonic, l.wall) {
		return r.monotonic + l.boot
	}
	return b.look()
}

// looks is how often the clocks are compared: the thread may have to wait in between, so
// the least difference counts.
const looks = 5

// look asks the system. Each answer is a little less than how far the boot clock is ahead,
// which only grows: so the most that was ever seen counts, and this clock does not go back.
func (b *bootTime) look() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	var r clocks
	var l lead
	for i := range looks {
		boot := b.ask()
		r, _ = b.read()
		if ahead := boot - r.monotonic; i == 0 || ahead > l.boot {
			l = lead{r.wall - r.monotonic, ahead}
		}
	}
	if old := b.ahead.Load(); old != nil {
		l.boot = max(l.boot, old.boot)
	}
	b.ahead.Store(&l)
	return r.monotonic + l.boot
}

// machineBoot is the boot clock of this machine.
var machineBoot = bootTime{read: readClocks, ask: askBoot}

var processStart = time.Now()

// lastMonotonic is the date, ns since 1970, up to which time.Time has a monotonic reading.
var lastMonotonic = time.Date(2157, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano()

func readClocks() (clocks, bool) {
	now := time.Now()
	r := clocks{now.UnixNano(), int64(now.Sub(processStart))}
	return r, max(r.wall, processStart.UnixNano()) < lastMonotonic
}

func askBoot() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(osutil.BootClock, &ts); err != nil {
		panic("CLOCK_BOOTTIME: " + err.Error()) // Linux has had it since 2.6.39
	}
	return ts.Nano()
}
