package script

import (
	"maps"
	"math"
	"slices"
)

// library is a set of builtins by name.
type library map[string]builtin

// sharedGlobals has all globals but KEYS, ARGV and _G. All VMs share it and the tables in it.
var sharedGlobals = func() *table {
	redis := readOnlyTable(redisLibrary, map[string]value{
		"call":      redisCall.value(),
		"LOG_DEBUG": number(0), "LOG_VERBOSE": number(1), "LOG_NOTICE": number(2), "LOG_WARNING": number(3),
		"REPL_ALL": number(3), "REDIS_VERSION": str("7.4.0"), "REDIS_VERSION_NUM": number(0x070400),
	})
	redis.meta = readOnlyTable(redisMeta, nil)
	return readOnlyTable(baseLibrary, map[string]value{
		"_VERSION": str("Lua 5.1"),
		"next":     nextEntry.value(),
		"redis":    redis.value(),
		"server":   redis.value(),
		"string":   readOnlyTable(stringLibrary, nil).value(),
		"table":    readOnlyTable(tableLibrary, nil).value(),
		"bit":      readOnlyTable(bitLibrary, nil).value(),
		"struct":   readOnlyTable(structLibrary, nil).value(),
		"cjson":    readOnlyTable(jsonLibrary, map[string]value{"null": {kind: kindNull}}).value(),
		"math":     readOnlyTable(mathLibrary(), map[string]value{"huge": number(math.Inf(1)), "pi": number(math.Pi)}).value(),
	})
}()

func readOnlyTable(lib library, constants map[string]value) *table {
	t := &table{readOnly: true}
	for _, name := range slices.Sorted(maps.Keys(lib)) {
		fn := &function{name: name, builtin: lib[name]}
		t.set(str(name), fn.value())
	}
	for _, name := range slices.Sorted(maps.Keys(constants)) {
		t.set(str(name), constants[name])
	}
	return t
}

// newGlobals returns the table _G of a VM.
func newGlobals() *table {
	t := &table{readOnly: true}
	for _, f := range sharedGlobals.fields {
		t.set(f.key, f.value)
	}
	t.set(str("_G"), t.value())
	t.meta = readOnlyTable(library{"__index": func(c call) []value {
		c.raise("Script attempted to access nonexistent global variable '%.64s'", c.display(c.arg(2)))
		return nil
	}}, nil)
	return t
}

// global compiles the reading of a global that is not one of sharedGlobals.
func global(name string, line int) expression {
	isKeys, isArgv := name == "KEYS", name == "ARGV"
	return func(vm *VM) value {
		switch {
		case vm.inLibrary: // it has neither
		case isKeys:
			return vm.keys
		case isArgv:
			return vm.argv
		}
		// Few scripts use _G, so it is brought up to date only here.
		vm.globals.set(str("KEYS"), vm.keys)
		vm.globals.set(str("ARGV"), vm.argv)
		return vm.index(vm.globals.value(), str(name), line)
	}
}
