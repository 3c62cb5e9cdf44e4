// Package clock reads the boot and wall clocks, and measures how long the process
// has run, excluding suspends and other pauses.
package clock

import (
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
