package script

import (
	"fmt"
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"limitd/internal/store/data"
)

// Budgets of one run.
const (
	MaxSteps    = 1_000_000 // statements, calls and passes of loops, and equivalent work in builtins and commands
	MaxMemory   = 32 << 20  // bytes allocated for strings and tables
	MaxCommands = 20_000
	MaxString   = 1 << 20
	MaxArray    = 2 * data.MaxLength // elements: any command's reply fits
	MaxTime     = 50 * time.Millisecond
)

// The clock counts what steps miss, and is read every clockSteps. After its first clockTick, a
// script is charged its thread's processor time, so that a busy machine does not fail it.
const (
	clockSteps   = 256
	bytesPerStep = 1024
	clockTick    = time.Millisecond
	stepTime     = MaxTime * slowdown / MaxSteps
)

// On a virtual machine, a thread's clock can jump by more than MaxTime. So an interval between two
// readings counts for at most maxInterval. That is still more than a reduced budget, so the clock
// stops a run only after minIntervals.
const (
	maxInterval  = 5 * time.Millisecond * slowdown
	minIntervals = 2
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

// budget is what a run has used. spend counts the steps that the manual calls instructions. exert
// and scan count estimates of other work, which make the clock be read, but never fail a script themselves.
type budget struct {
	limit, steps     int
	exerted          int // the part of steps that does not count against limit
	nextCheck        int
	memory, commands int
	exempt           [exemptCommands]cost

	read                    time.Duration // the elapsed time at the last reading
	threadStart, threadRead time.Duration // the thread's time at the first and the last reading
	spent                   time.Duration // the sum of the capped intervals
	intervals               int
}

var epoch = time.Now()

func (b *budget) begin(steps int) {
	*b = budget{limit: steps, nextCheck: clockSteps, read: time.Since(epoch)}
}

func (b *budget) end() {
	if b.threadStart != 0 {
		runtime.UnlockOSThread()
	}
}

// threadTime is above 0. Where the system lacks that clock, it is the elapsed time. Tests replace it.
var threadTime = func() time.Duration {
	var ts unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts) != nil {
		return time.Since(epoch)
	}
	return time.Duration(1 + ts.Nano())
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
// Only a runaway is charged the uncapped time, because too much work fails a script's transaction.
func (b *budget) total(runaway bool) int {
	unclocked := min(b.exerted, int(clockTick/stepTime)) // estimates stand in only for the first tick
	steps := b.steps - b.exerted + unclocked
	for _, c := range b.exempt {
		steps += c.steps
	}
	spent := b.spent
	if runaway {
		spent = b.threadRead - b.threadStart
	}
	return max(steps, int(spent/stepTime))
}

// exert counts work that is limited only by time, such as that of a long expression. Like steps, it
// brings the next reading of the clock nearer, and is part of the total.
func (b *budget) exert(steps int) {
	b.exerted += steps
	b.spend(steps)
}

// scan counts going through that many bytes, to compare, hash or copy them.
func (b *budget) scan(bytes int) {
	if bytes >= bytesPerStep {
		b.exert(bytes / bytesPerStep)
	}
}

func (b *budget) readClock() {
	now := time.Since(epoch)
	if now-b.read <= clockTick {
		return
	}
	b.read = now
	if b.threadStart == 0 {
		runtime.LockOSThread()
		b.threadStart = threadTime()
		b.threadRead = b.threadStart
		return
	}
	previous := b.threadRead
	b.threadRead = threadTime()
	b.spent += min(b.threadRead-previous, maxInterval)
	b.intervals++
}

func (b *budget) check() {
	b.nextCheck = b.steps + clockSteps
	b.readClock()
	spent := b.spent
	for _, c := range b.exempt {
		spent -= c.time
	}
	switch {
	case b.steps-b.exerted > b.limit:
		b.stop("%d instructions", b.limit)
	case b.intervals >= minIntervals && spent > time.Duration(b.limit)*stepTime:
		b.stop("%v", MaxTime)
	}
}

// overBudget is the panic that ends a script. It names the budget.
type overBudget string

func (b *budget) stop(format string, limit any) { panic(overBudget(fmt.Sprintf(format, limit))) }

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
