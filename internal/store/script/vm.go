// Package script runs Redis Lua scripts, with Redis's results and in bounded time and memory. Only
// the leader runs a script. Its effects are replicated, so followers never run Lua.
//
// gopher-lua parses a script. [Compile] turns each node of the syntax tree into a Go closure that
// calls those of its children, so there is no bytecode. Variables are slots of the VM's stack, and
// errors are panics. Globals and libraries are read-only: the compiler resolves redis.call once, and
// one [VM] runs script after script without sharing state.
//
// gopher-lua's own machine and libraries are not used. They allocate for most values, differ from
// Lua 5.1 in numbers and assignments, and cannot be interrupted inside a pattern.
//
//   - value.go, table*.go, heap.go: values and their memory
//   - compile*.go: from the syntax tree to closures
//   - call.go, operators.go, errors.go: what the closures call when they run
//   - builtin.go, globals.go, lib_*.go, pattern.go: the libraries
//   - functions.go: Redis Functions
//   - budget.go: the limits of a run, which every loop in this package must count against
package script

import (
	"math/rand/v2"
	"strings"
	"time"

	"limitd/internal/store/data"
)

// Host runs the commands of a script.
type Host interface {
	// Call returns a command's reply, and its cost in steps. It must not keep args. The reply's
	// items are read before the next call, so it may reuse them.
	Call(args [][]byte) (reply data.Reply, steps int)
}

// Result is the outcome of a run.
type Result struct {
	data.Reply
	Failed     bool // it raised an error, as opposed to returning one
	OverBudget bool
	Steps      int           // all its work; can exceed the budget
	Time       time.Duration // that has elapsed
	Functions  []Function    // that a program from [CompileLibrary] has registered
}

// VM runs one script at a time.
type VM struct {
	runState

	globals    *table // _G
	stringMeta *table
	open       []*upvalue             // in the order of their slots
	patterns   map[patternKey]matcher // compiled during this run
	words      [][]byte               // of a command
	text       []byte                 // of a command or a concatenation
	heap       heap
	stack      [stackSize]value // never moves, so that upvalues and results can point into it
}

// runState is zero between runs.
type runState struct {
	registers
	budget
	host       Host
	keys, argv value
	seed       uint64
	random     rand.PCG
	reserved   int // slots of the stack that have been used

	inLibrary bool
	registry  *registry // only while the body of a library runs

	returned   []value  // by flowReturn, or the arguments of flowTailCall
	tailCallee value    // of flowTailCall
	few        [3]value // memory for results
	operand    value    // see [compiler.operands]
}

// registers is the state that pcall restores after an error.
type registers struct {
	frame
	top           int       // the first free slot
	calls, pcalls int       // that are in progress
	line          int       // for errors: set before an operation that can fail, and 0 outside Lua code
	builtin       *function // for errors: the last that was called
}

// New returns a VM.
func New() *VM {
	vm := new(VM)
	vm.globals = newGlobals()
	vm.stringMeta = readOnlyTable(nil, map[string]value{"__index": sharedGlobals.get(str("string"))})
	vm.patterns = map[patternKey]matcher{}
	return vm
}

// Run runs a script for at most that many steps.
func (vm *VM) Run(p *Program, keys, args [][]byte, host Host, steps int) (r Result) {
	vm.begin(steps)
	began := vm.read
	defer func() {
		if cause := recover(); cause != nil {
			r.Reply = vm.failure(p, cause)
			r.Failed = true
			_, r.OverBudget = cause.(overBudget)
		}
		r.Steps = vm.total(r.OverBudget)
		vm.reset()
		r.Time = time.Since(epoch) - began
	}()
	vm.host = host
	vm.seed = rand.Uint64()
	vm.random.Seed(vm.seed, 0)
	if p.isLibrary {
		return vm.runLibrary(p, keys, args)
	}
	vm.keys = vm.stringList(keys)
	vm.argv = vm.stringList(args)
	returned := vm.callBack(p.main.value())
	return Result{Reply: vm.toReply(returned, 0)}
}

// reset drops the values of a run.
func (vm *VM) reset() {
	vm.end()
	vm.closeUpvalues(0)
	vm.heap.reset()
	clear(vm.stack[:vm.reserved])
	clear(vm.patterns)
	vm.runState = runState{}
}

// stringList makes a table of strings, which share one allocation.
func (vm *VM) stringList(items [][]byte) value {
	size := 0
	for _, item := range items {
		size += len(item)
	}
	var all strings.Builder
	all.Grow(size)
	t := vm.newTable(len(items), 0)
	for _, item := range items {
		from := all.Len()
		all.Write(item)
		t.elements = append(t.elements, str(all.String()[from:]))
	}
	return t.value()
}
