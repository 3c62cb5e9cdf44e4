package main

import (
	"os"
	"strconv"
	"strings"
	"time"

	"limitd/internal/testutil/launch"
	"limitd/proc"
)

// processors is the time of all processors since the boot, in ticks.
type processors struct{ all, steal float64 }

// stolenMuch is the part of the time that is worth a word: it comes as pauses of some
// milliseconds, in which nothing on the machine runs, and they are in every p99.
const stolenMuch = 0.005

// readProcessors is zero where the system does not tell.
func readProcessors() processors {
	text, _ := os.ReadFile("/proc/stat")
	return parseProcessors(string(text))
}

// parseProcessors reads the first line of /proc/stat: user, nice, system, idle, iowait,
// irq, softirq, steal, and guests' time, which is in user's.
func parseProcessors(text string) (p processors) {
	line, _, _ := strings.Cut(text, "\n")
	fields := strings.Fields(line)
	if len(fields) < 9 {
		return p
	}
	for _, f := range fields[1:9] {
		ticks, _ := strconv.ParseFloat(f, 64)
		p.all += ticks
		p.steal = ticks
	}
	return p
}

// stolen is the part of the time since then that the machine's host did not give it.
func (p processors) stolen(since processors) float64 {
	if p.all <= since.all {
		return 0
	}
	return (p.steal - since.steal) / (p.all - since.all)
}

// rssAnon is the memory of the process that no file backs, in bytes.
func rssAnon(p *proc.Process) (int64, error) { return launch.Memory(p.PID(), "RssAnon") }

// cpuOf is the processor time that some processes use while f runs.
func cpuOf(procs []*proc.Process, f func() error) (used time.Duration, err error) {
	for _, p := range procs {
		before, err := proc.CPUTime(p.PID())
		if err != nil {
			return 0, err
		}
		used -= before
	}
	if err := f(); err != nil {
		return 0, err
	}
	for _, p := range procs {
		after, err := proc.CPUTime(p.PID())
		if err != nil {
			return 0, err
		}
		used += after
	}
	return used, nil
}
