package server

import (
	"runtime"
	"syscall"
	"time"
)

// busyShare is the part of its cores from which a process may keep its own goroutines waiting.
// It is low, because other processes may be using the rest.
const busyShare = 0.2

// cpuMeter implements cluster.Config.Busy and CPUUsed. It measures only while it is asked, and reports
// a busy process until it has done so for a second.
type cpuMeter struct {
	since time.Time
	total time.Duration // used by then
	cores float64       // used in the second before
	idle  bool          // in that second
}

func (m *cpuMeter) used() float64 { return m.cores }

func (m *cpuMeter) busy() bool {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) != nil {
		return true
	}
	return m.observe(time.Now(), time.Duration(usage.Utime.Nano()+usage.Stime.Nano()), runtime.GOMAXPROCS(0))
}

func (m *cpuMeter) observe(now time.Time, total time.Duration, cores int) (busy bool) {
	if passed := now.Sub(m.since); passed >= time.Second {
		used := (total - m.total).Seconds() / passed.Seconds()
		*m = cpuMeter{since: now, total: total, cores: used, idle: passed < 3*time.Second && used < busyShare*float64(cores)}
	}
	return !m.idle
}
