package script

import (
	"context"
	"fmt"
	"time"

	lua "github.com/yuin/gopher-lua"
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
// clockSteps, or more often after slow steps. One reading counts for at most maxReading, so
// that a pause of the process does not fail a script.
const (
	clockSteps = 32
	maxReading = 5 * time.Millisecond
)

// budget is the context of the Lua states, which ask it before every instruction.
type budget struct {
	context.Context
	limit, steps, nextCheck, every int
	memory, commands               int
	spent, read                    time.Duration
	exceeded                       string // which budget
}

var epoch = time.Now()

func (b *budget) begin(steps int) {
	*b = budget{Context: context.Background(), limit: steps, nextCheck: clockSteps, every: clockSteps, read: time.Since(epoch)}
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
	now := time.Since(epoch)
	if b.every = min(b.every+1, clockSteps); now-b.read > time.Millisecond/2 {
		b.every = 1
	}
	b.spent, b.read, b.nextCheck = b.spent+min(now-b.read, maxReading), now, b.steps+b.every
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
