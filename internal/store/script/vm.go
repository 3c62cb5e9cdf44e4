// Package script runs Redis Lua scripts on gopher-lua, with Redis's results and in bounded
// time and memory. Only the leader runs a script. Its effects are replicated, so followers never
// run Lua.
//
// gopher-lua supplies the parser, compiler and virtual machine. Its standard library is not
// loaded: it formats and parses numbers differently from Lua 5.1, and its patterns and string
// functions cannot be interrupted. This package has its own, in which every loop counts against
// the script's budget of steps. rewrite.go changes the syntax tree where the language itself would
// give other results than in Redis. Globals and libraries are read-only, so one [VM] runs script
// after script without sharing state.
package script

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"limitd/internal/store/data"
)

func init() { lua.MaxArrayIndex, lua.CompatVarArg = MaxArray+1, false }

// Host runs the commands of a script.
type Host interface {
	// Call returns a command's reply, and its cost in steps. It must not keep args.
	Call(args [][]byte) (reply data.Reply, steps int)
}

// Result is the outcome of a run.
type Result struct {
	data.Reply
	Failed     bool // it raised an error, as opposed to returning one
	OverBudget bool
	Steps      int // all its work; can exceed the budget
}

// VM runs one script at a time.
type VM struct {
	budget
	host    Host
	threads []*lua.LState // the main one, then one for each level of pcall
	depth   int

	globals, env *lua.LTable // env is an empty view of globals that refuses assignment
	frozen       map[*lua.LTable]bool
	null         *lua.LUserData // cjson.null
	redisCall    *lua.LFunction
	random       rand.PCG
	raised       string // where an error value without a position was last raised

	patterns map[patternKey]matcher // compiled during this run

	entry *lua.LFunction // runMain, for a protected call
	main  lua.LFunction  // the script of this run
	reply data.Reply     // and what it has returned

	recent [16]lua.LValue // short ARGV of the last runs, which mostly repeat

	args [][]byte // of a command
	text []byte
}

// library is a set of builtins by name.
type library map[string]func(vm *VM, L *lua.LState) int

// New returns a VM.
func New() *VM {
	L := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: 200, RegistrySize: 1024, RegistryMaxSize: 32 << 10, RegistryGrowStep: 4096})
	vm := &VM{threads: []*lua.LState{L}, patterns: map[patternKey]matcher{}, frozen: map[*lua.LTable]bool{}, null: L.NewUserData()}
	L.SetContext(&vm.budget)
	vm.globals, vm.env = vm.load(baseLibrary(), operators), vm.load()
	vm.globals.Metatable = vm.load(library{"__index": func(_ *VM, L *lua.LState) int {
		return raise(L, "Script attempted to access nonexistent global variable '%.64s'", L.Get(2))
	}})
	view := vm.load(library{"__newindex": func(_ *VM, L *lua.LState) int { return raise(L, errReadOnly) }})
	view.RawSetString("__index", vm.globals)
	vm.env.Metatable = view
	for name, lib := range map[string]library{
		"redis": redisLibrary, "string": stringLibrary, "table": tableLibrary, "math": mathLibrary(), "bit": bitLibrary, "cjson": jsonLibrary,
		"struct": structLibrary,
	} {
		vm.globals.RawSetString(name, vm.load(lib))
	}
	for name, v := range constants(vm) {
		in := vm.globals
		if lib, field, ok := strings.Cut(name, "."); ok {
			in, name = in.RawGetString(lib).(*lua.LTable), field
		}
		in.RawSetString(name, v)
	}
	methods := vm.load(stringArithmetic())
	methods.RawSetString("__index", vm.globals.RawGetString("string"))
	L.SetMetatable(lua.LString(""), methods)
	vm.redisCall = vm.globals.RawGetString("redis").(*lua.LTable).RawGetString("call").(*lua.LFunction)
	vm.entry = L.NewFunction(vm.runMain)
	return vm
}

func constants(vm *VM) map[string]lua.LValue {
	type n = lua.LNumber
	return map[string]lua.LValue{
		"_G": vm.env, "_VERSION": lua.LString("Lua 5.1"), "server": vm.globals.RawGetString("redis"),
		"cjson.null": vm.null, "math.huge": n(math.Inf(1)), "math.pi": n(math.Pi),
		"redis.LOG_DEBUG": n(0), "redis.LOG_VERBOSE": n(1), "redis.LOG_NOTICE": n(2), "redis.LOG_WARNING": n(3),
		"redis.REPL_ALL": n(3), "redis.REDIS_VERSION": lua.LString("7.4.0"), "redis.REDIS_VERSION_NUM": n(0x070400),
	}
}

// load makes a read-only table of builtins.
func (vm *VM) load(libs ...library) *lua.LTable {
	t := vm.threads[0].CreateTable(0, 0)
	for _, lib := range libs {
		for name, fn := range lib {
			t.RawSetString(name, vm.threads[0].NewFunction(func(L *lua.LState) int { return fn(vm, L) }))
		}
	}
	vm.frozen[t] = true
	return t
}

// Run runs a script for at most that many steps.
func (vm *VM) Run(p *Program, keys, args [][]byte, host Host, steps int) (r Result) {
	L := vm.threads[0]
	vm.host, vm.depth, vm.raised = host, 0, ""
	vm.random.Seed(rand.Uint64(), 0)
	vm.begin(steps)
	defer vm.end()
	vm.globals.RawSetString("KEYS", vm.stringList(L, keys, nil))
	vm.globals.RawSetString("ARGV", vm.stringList(L, args, vm.recent[:]))
	clear(vm.patterns)
	vm.main = lua.LFunction{Env: vm.globals, Proto: p.proto}
	if p.assignsGlobal { // the view costs two more lookups for each global
		vm.main.Env = vm.env
	}
	L.Push(vm.entry)
	err := L.PCall(0, 0, nil)
	r.Reply = vm.reply
	vm.reply = data.Reply{}
	switch r.Failed, r.OverBudget, r.Steps = err != nil, vm.exceeded != "", vm.total(); {
	case r.OverBudget:
		r.Reply = data.Error("ERR script exceeded its budget of " + vm.exceeded + "; nothing was written. script: " + p.sha)
	case r.Failed:
		r.Reply = vm.failure(p, errorValue(err))
	}
	return r
}

func (vm *VM) runMain(L *lua.LState) int {
	L.Push(&vm.main)
	L.Call(0, 1)
	vm.spend(0)
	vm.reply = vm.toReply(L, L.Get(-1), 0)
	return 0
}

// stringList makes a table of strings. It reuses those in recent, which saves two allocations each.
func (vm *VM) stringList(L *lua.LState, items [][]byte, recent []lua.LValue) *lua.LTable {
	t := L.CreateTable(len(items), 0)
	for i, item := range items {
		vm.noteScan(len(item))
		if i >= len(recent) || len(item) > 32 {
			t.Append(lua.LString(item))
			continue
		}
		if last, ok := recent[i].(lua.LString); !ok || string(last) != string(item) {
			recent[i] = lua.LString(item)
		}
		t.Append(recent[i])
	}
	return t
}

func errorValue(err error) lua.LValue {
	if e, ok := errors.AsType[*lua.ApiError](err); ok {
		return e.Object
	}
	return lua.LString(err.Error())
}

var position = regexp.MustCompile(`^` + chunkName + `:\d+`)

// failure is the reply for an error that the script did not catch.
func (vm *VM) failure(p *Program, cause lua.LValue) data.Reply {
	text, ok := field(cause, "err")
	where := vm.raised
	if !ok {
		text = "ERR " + display(cause)
		where = cmp.Or(position.FindString(text[len("ERR "):]), where)
	}
	return data.Error(fmt.Sprintf("%.1024s script: %s, on @%s.", text, p.sha, cmp.Or(position.FindString(where), chunkName)))
}

// maxProtected bounds the nesting of pcall.
const maxProtected = 16

// protected calls the function at index 1 with the values above it, and pushes true and its
// results. It uses a thread of its own, because an error makes gopher-lua close all upvalues
// of its thread, which would cut the caller's variables off from their closures.
func (vm *VM) protected(L *lua.LState) (results int, cause lua.LValue) {
	if vm.depth == maxProtected {
		raise(L, "pcall is nested more than %d deep", maxProtected)
	}
	if vm.depth++; vm.depth == len(vm.threads) {
		L.RemoveContext()
		thread, _ := L.NewThread()
		L.SetContext(&vm.budget)
		thread.SetContext(&vm.budget)
		vm.threads = append(vm.threads, thread)
	}
	thread := vm.threads[vm.depth]
	thread.SetTop(0)
	L.XMoveTo(thread, L.GetTop())
	err := thread.PCall(thread.GetTop()-1, lua.MultRet, nil)
	if vm.depth--; err != nil {
		vm.spend(200)
		return 0, errorValue(err)
	}
	L.Push(lua.LTrue)
	thread.XMoveTo(L, thread.GetTop())
	return L.GetTop(), nil
}
