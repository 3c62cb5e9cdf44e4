package netns

import (
	"os"
	"time"

	"golang.org/x/sys/unix"

	"limitd/internal/testutil/testenv"
	"limitd/jepsen/lab"
)

// AddDistant is Add for a host whose outgoing packets are delayed. They pass through this process, because
// not every kernel has netem.
func (l *LAN) AddDistant(name string, delay time.Duration) *Host {
	l.T.Helper()
	h := l.newHost(name)
	far, near := h.openTap("eth0"), l.Hub.openTap("v"+h.PID)
	go carry(far, near, delay)
	go carry(near, far, 0)
	return l.connect(h)
}

func (h *Host) openTap(name string) (tap *os.File) {
	testenv.Must(h.T, h.inside(func() (err error) {
		tap, err = lab.OpenTap(name)
		return err
	}))
	h.T.Cleanup(func() { tap.Close() })
	return tap
}

// carry copies frames until from is closed.
func carry(from, to *os.File, delay time.Duration) {
	type frame struct {
		due   time.Time
		bytes []byte
	}
	line := make(chan frame, 1024)
	defer close(line)
	go func() {
		for f := range line {
			for time.Now().Before(f.due) {
				unix.Nanosleep(new(unix.NsecToTimespec(int64(time.Until(f.due)))), nil) // Go's timers round up to 1 ms
			}
			to.Write(f.bytes)
		}
	}()
	for {
		b := make([]byte, 2048)
		n, err := from.Read(b)
		if err != nil {
			return
		}
		line <- frame{time.Now().Add(delay), b[:n]}
	}
}
