package script

import (
	"context"
	"fmt"
	"runtime"
	"time"

	lua "github.com/yuin/gopher-lua"
	"golang.org/x/sys/unix"
)

// Budgets of one run.
const (
	MaxSteps    = 1_000_000 // instructions, and equivalent work in builtins and commands
	MaxMemory   = 32 << 20  // bytes allocated for strings and tables
	MaxCommands = 20_000
	MaxString   = 1 << 20
	MaxArray    = 1 << 16 // elements
	MaxTime     = 50 * time.Millisecond
)

// The clock catches what steps undercount, such as comparing long strings. It is read every
// clockSteps. After its first clockTick, a script is charged its thread's processor time, so
// that a busy machine does not fail it.
const (
	clockSteps = 32
	clockTick  = time.Millisecond
)

// budget is the context of the Lua states, which ask it before every instruction.
type budget struct {
	context.Context
	limit, steps, nextCheck  int
	memory, commands         int
	spent, read, threadStart time.Duration
	exceeded                 string // which budget
}

var epoch = time.Now()

func (b *budget) begin(steps int) {
	*b = budget{Context: context.Background(), limit: steps, nextCheck: clockSteps, read: time.Since(epoch)}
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

func (b *budget) check() {
	b.nextCheck = b.steps + clockSteps
	if now := time.Since(epoch); now-b.read > clockTick {
		if b.threadStart == 0 {
			runtime.LockOSThread()
			b.threadStart = threadTime()
		}
		b.spent, b.read = threadTime()-b.threadStart, now
	}
	switch {
	case b.exceeded != "":
		b.stop("%s", b.exceeded)
	case b.steps > b.limit:
		b.stop("%d instructions", b.limit)
	case b.spent > MaxTime*slowdown:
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
	b.alloc(added + 16)
}
