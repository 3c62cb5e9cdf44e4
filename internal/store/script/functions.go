package script

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"limitd/internal/store/data"
)

// Redis Functions.
//
// The body of a library registers functions. It runs again before each call, so no Lua value outlives
// a run. A value that did could be neither rolled back nor replicated, and would pass between users.

// Limits of a library, besides [MaxSource].
const (
	maxFunctions   = 100
	maxName        = 128 // bytes, of a library or a function
	maxDescription = 1024
)

const libraryChunkName = "user_function"

// NoWrites is the flag of a function that only reads. The other flags have no effect.
const NoWrites = "no-writes"

// functionFlags is in the order of FUNCTION LIST.
var functionFlags = []string{NoWrites, "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"}

// Function is what a library says about one of its functions.
type Function struct {
	Name        string
	Description *string
	Flags       []string
}

// registry collects the functions that a library's body registers.
type registry struct {
	functions []Function
	callbacks []value
}

func (r *registry) find(name string) int {
	return slices.IndexFunc(r.functions, func(f Function) bool { return strings.EqualFold(f.Name, name) })
}

// LibraryName reads the first line of a library. The error is a reply, with its prefix.
func LibraryName(source []byte) (string, error) {
	line, _, hasBody := bytes.Cut(source, []byte("\n"))
	switch {
	case len(source) > MaxSource:
		return "", fmt.Errorf("ERR a library has at most %d bytes, not %d", MaxSource, len(source))
	case !bytes.HasPrefix(line, []byte("#!")):
		return "", errors.New("ERR Missing library metadata")
	case !hasBody:
		return "", errors.New("ERR Invalid library metadata")
	}
	words := strings.Fields(string(line))
	name := ""
	for i, word := range words[1:] {
		option, text, ok := strings.Cut(word, "=")
		if !ok || !strings.EqualFold(option, "name") {
			return "", fmt.Errorf("ERR Invalid metadata value given: %.64s", word)
		}
		if i > 0 {
			return "", errors.New("ERR Invalid metadata value, name argument was given multiple times")
		}
		name = unquoted(text)
	}
	if len(words) == 1 {
		return "", errors.New("ERR Library name was not given")
	}
	if problem := checkName(name); problem != "" {
		return "", errors.New("ERR " + problem)
	}
	if engine := words[0][2:]; !strings.EqualFold(engine, "lua") {
		return "", fmt.Errorf("ERR Engine '%.64s' not found", engine)
	}
	return name, nil
}

func unquoted(s string) string {
	if len(s) < 2 || s[0] != s[len(s)-1] || !strings.Contains(`"'`, s[:1]) {
		return s
	}
	return s[1 : len(s)-1]
}

// checkName returns what is wrong with the name of a library or a function, or "".
func checkName(name string) string {
	if len(name) > maxName {
		return fmt.Sprintf("the name of a library or function has at most %d bytes, not %d", maxName, len(name))
	}
	if name == "" || strings.TrimLeft(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != "" {
		return "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"
	}
	return ""
}

// CompileLibrary compiles a source that [LibraryName] has accepted. Running the program fills in
// [Result.Functions]. The error is a reply, with its prefix.
func CompileLibrary(source []byte) (*Program, error) {
	p := &Program{name: SHA(source), isLibrary: true}
	firstLine, _, _ := bytes.Cut(source, []byte("\n"))
	if problem := p.compile(source[len(firstLine):]); problem != "" {
		return nil, errors.New("ERR Error compiling function: " + strings.Replace(problem, chunkName, libraryChunkName, 1))
	}
	return p, nil
}

// Function returns the program that calls a function of a library.
func (p *Program) Function(name string) *Program {
	return &Program{name: name, main: p.main, isLibrary: true, isCall: true}
}

// runLibrary runs the body of a library, and then the function that p calls, if any.
func (vm *VM) runLibrary(p *Program, keys, args [][]byte) Result {
	host, registered := vm.host, new(registry)
	vm.inLibrary = true
	vm.registry = registered
	vm.host = bodyHost{vm}
	vm.callBack(p.main.value())
	vm.registry = nil
	vm.host = host
	if !p.isCall {
		return Result{Functions: registered.functions}
	}
	i := registered.find(p.name)
	if i < 0 {
		vm.raise("the library must register the same functions each time that it runs")
	}
	returned := vm.callBack(registered.callbacks[i], vm.stringList(keys), vm.stringList(args))
	return Result{Reply: vm.toReply(returned, 0)}
}

// bodyHost refuses the commands of a library's body.
type bodyHost struct{ vm *VM }

func (h bodyHost) Call([][]byte) (data.Reply, int) {
	h.vm.raise("a library can run commands only inside its functions")
	return data.Reply{}, 0
}

// redisMeta gives the table redis its field register_function, only while a library's body runs.
var redisMeta = library{"__index": func(c call) []value {
	if c.registry == nil || c.arg(2).str() != registerFunction.name {
		return nil
	}
	return c.result(registerFunction.value())
}}

var registerFunction = &function{name: "register_function", builtin: func(c call) []value {
	c.require(c.registry != nil, "redis.register_function can only be called on FUNCTION LOAD command")
	f, callback := c.registration()
	problem := checkName(f.Name)
	c.require(problem == "", problem)
	c.spend(8 + len(c.registry.functions)/16)
	c.require(c.registry.find(f.Name) < 0, "Function already exists in the library")
	if len(c.registry.functions) == maxFunctions {
		c.raise("a library has at most %d functions", maxFunctions)
	}
	c.registry.functions = append(c.registry.functions, f)
	c.registry.callbacks = append(c.registry.callbacks, callback)
	return nil
}}

// require throws a problem, without a position, unless ok.
func (c call) require(ok bool, problem string) {
	if !ok {
		panic(thrown{c.wrap("err", "ERR "+problem)})
	}
}

// registration reads the arguments of register_function.
func (c call) registration() (Function, value) {
	if len(c.args) == 1 {
		return c.namedRegistration(c.arg(1).table())
	}
	c.require(len(c.args) == 2, "wrong number of arguments to redis.register_function")
	name, ok := c.arg(1).toString()
	c.require(ok, "first argument to redis.register_function must be a string")
	c.require(c.arg(2).kind == kindFunction, "second argument to redis.register_function must be a function")
	return Function{Name: name}, c.arg(2)
}

func (c call) namedRegistration(t *table) (f Function, callback value) {
	c.require(t != nil, "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	named := false
	for key, v := c.next(t, value{}); !key.isNil(); key, v = c.next(t, key) {
		c.spend(1)
		c.scan(int(key.length))
		switch strings.ToLower(key.str()) {
		case "function_name":
			f.Name, named = v.toString()
			c.require(named, "function_name argument given to redis.register_function must be a string")
		case "description":
			text, ok := v.toString()
			c.require(ok, "description argument given to redis.register_function must be a string")
			if len(text) > maxDescription {
				c.raise("a description has at most %d bytes, not %d", maxDescription, len(text))
			}
			f.Description = &text
		case "callback":
			c.require(v.kind == kindFunction, "callback argument given to redis.register_function must be a function")
			callback = v
		case "flags":
			f.Flags = c.registeredFlags(v.table())
		default:
			c.require(false, "unknown argument given to redis.register_function")
		}
	}
	c.require(named, "redis.register_function must get a function name argument")
	c.require(!callback.isNil(), "redis.register_function must get a callback argument")
	return f, callback
}

func (c call) registeredFlags(t *table) []string {
	c.require(t != nil, "flags argument to redis.register_function must be a table representing function flags")
	flags := make([]string, len(functionFlags))
	for i := 1; !t.get(number(i)).isNil(); i++ {
		c.spend(1)
		given := t.get(number(i)).str()
		at := slices.IndexFunc(functionFlags, func(flag string) bool { return strings.EqualFold(flag, given) })
		c.require(at >= 0, "unknown flag given")
		flags[at] = functionFlags[at]
	}
	return slices.DeleteFunc(flags, func(flag string) bool { return flag == "" })
}
