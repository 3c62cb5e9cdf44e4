// Package clock reads the boot and wall clocks, and measures how long the process
// has run, excluding suspends and other pauses.
package clock

import (
	"errors"
	"os"
	"strings"
	"sync"
	"time"
)

// Clock is the machine's time, or a test's. Nothing else in a node asks
// for the time of the machine when a decision depends on it.
type Clock interface {
	Boot() int64    // CLOCK_BOOTTIME, ns: goes on while the machine sleeps, never jumps
	BootID() string // changes with each boot of the machine, and with the offset of Boot in a time namespace
	Wall() int64    // unix ns
}

// Machine is the clock of this machine.
type Machine struct{}

func (Machine) Boot() int64 { return machineBoot.now() }

func (Machine) BootID() string { return bootID() }

func (Machine) Wall() int64 { return time.Now().UnixNano() }

// bootID is empty where the kernel does not tell; then no receipt outlives the
// process.
var bootID = sync.OnceValue(func() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	offsets, err := os.ReadFile("/proc/self/timens_offsets")
	if err != nil && !errors.Is(err, os.ErrNotExist) { // absent without time namespaces
		return ""
	}
	return strings.TrimSpace(string(b)) + bootOffset(string(offsets))
})

// bootOffset returns a suffix for the boot id if timens_offsets shifts the boot
// clock. Readings under different offsets are not comparable.
func bootOffset(offsets string) string {
	for line := range strings.Lines(offsets) {
		f := strings.Fields(line) // clock (Linux 5.6 gives its number), seconds, nanoseconds
		if len(f) == 3 && (f[0] == "boottime" || f[0] == "7") && (f[1] != "0" || f[2] != "0") {
			return "/" + f[1] + "/" + f[2]
		}
	}
	return ""
}
