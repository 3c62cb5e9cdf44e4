package script

import (
	"context"
	"fmt"
	"runtime"
	"time"

	lua "github.com/yuin/gopher-lua"
	"golang.org/x/sys/unix"

	"limitd/internal/store/data"
)

// Budgets of one run.
const (
	MaxSteps    = 1_000_000 // instructions, and equivalent work in builtins and commands
	MaxMemory   = 32 << 20  // bytes allocated for strings and tables
	MaxCommands = 20_000
	MaxString   = 1 << 20
	MaxArray    = 2 * data.MaxLength // elements: any command's reply fits
	MaxTime     = 50 * time.Millisecond
)

// The clock counts what steps miss, such as comparing or hashing long strings. It is read
// every clockSteps, or after as many steps as could go through clockBytes of the longest
// value. After its first clockTick, a script is charged its thread's processor time, so
// that a busy machine does not fail it.
const (
	clockSteps = 32
	clockBytes = 1 << 20
	clockTick  = time.Millisecond
	stepTime   = MaxTime * slowdown / MaxSteps
)

// One command on a large collection can cost more than the whole budget, and a sliding log
// needs two: the trim and the new TTL. So the two heaviest commands of a run are exempt.
const (
	exemptCommands = 2
	heavySteps     = 10_000 // lighter commands are not worth reading the clock for
)

// cost is what a command and its reply took.
type cost struct {
	steps, memory int
	time          time.Duration
}

// budget is the context of the Lua states, which ask it before every instruction.
type budget struct {
	context.Context
	limit, steps             int
	nextCheck, checkEvery    int
	memory, commands         int
	spent, read, threadStart time.Duration
	exempt                   [exemptCommands]cost
	exceeded                 string // which budget
}

var epoch = time.Now()

func (b *budget) begin(steps int) {
	*b = budget{Context: context.Background(), limit: steps, nextCheck: clockSteps, checkEvery: clockSteps, read: time.Since(epoch)}
}

func (b *budget) end() {
	if b.threadStart != 0 {
		runtime.UnlockOSThread()
	}
}

// threadTime is above 0. Where the system lacks that clock, it is the elapsed time.
func threadTime() time.Duration {
	var ts unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts) != nil {
		return time.Since(epoch)
	}
	return time.Duration(1 + ts.Nano())
}

func (b *budget) Done() <-chan struct{} {
	b.spend(1)
	return nil
}

func (b *budget) spend(steps int) {
	if b.steps += steps; b.steps >= b.nextCheck {
		b.check()
	}
}

// spendCommand charges a command that has just ended, or the exempt one that it displaces.
// A run with a reduced budget has no exemptions.
func (b *budget) spendCommand(c cost) {
	if c.steps >= heavySteps && b.limit == MaxSteps {
		before := b.spent
		b.readClock()
		c.time = b.spent - before
		for i := range b.exempt {
			if c.steps > b.exempt[i].steps {
				c, b.exempt[i] = b.exempt[i], c
			}
		}
	}
	b.steps += c.steps
	b.alloc(c.memory)
}

// total is the work of the run in steps, with the exempt commands and what only the clock saw.
func (b *budget) total() int {
	steps := b.steps
	for _, c := range b.exempt {
		steps += c.steps
	}
	return max(steps, int(b.spent/stepTime))
}

// noteScan is called with the size of what a later instruction may go through uncounted: a
// string, or the unset end of an array.
func (b *budget) noteScan(length int) {
	if length*b.checkEvery > clockBytes {
		b.checkEvery = max(1, clockBytes/length)
		b.nextCheck = min(b.nextCheck, b.steps+b.checkEvery)
	}
}

func (b *budget) readClock() {
	if now := time.Since(epoch); now-b.read > clockTick {
		if b.threadStart == 0 {
			runtime.LockOSThread()
			b.threadStart = threadTime()
		}
		b.spent, b.read = threadTime()-b.threadStart, now
	}
}

func (b *budget) check() {
	b.nextCheck = b.steps + b.checkEvery
	b.readClock()
	spent := b.spent
	for _, c := range b.exempt {
		spent -= c.time
	}
	switch {
	case b.exceeded != "":
		b.stop("%s", b.exceeded)
	case b.steps > b.limit:
		b.stop("%d instructions", b.limit)
	case spent > time.Duration(b.limit)*stepTime:
		b.stop("%v", MaxTime)
	}
}

// stop ends the script. pcall cannot catch that for long: the next instruction stops again.
func (b *budget) stop(format string, limit any) {
	b.exceeded, b.nextCheck = fmt.Sprintf(format, limit), 0
	panic(&lua.ApiError{Object: lua.LNil, StackTrace: "none"}) // building one can be slow
}

func (b *budget) alloc(bytes int) {
	if b.memory += bytes; b.memory > MaxMemory {
		b.stop("%d bytes of memory", MaxMemory)
	}
	b.spend(bytes / 128)
}

// allocString is called before added bytes make a string that long.
func (b *budget) allocString(added, length int) {
	if length > MaxString {
		b.stop("%d bytes in a string", MaxString)
	}
	b.noteScan(length)
	b.alloc(added + 16)
}
