package scripting

import (
	"strconv"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/store/data"
	"limitd/internal/store/script"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// scope is the beginning of the keys of a set of libraries and their functions.
type scope string

const sharedScope scope = "/"

// scopeOf returns the scope that a call's user manages. A function runs with its caller's permissions,
// so only a user who may change all data anyway can supply code to others.
func scopeOf(c *call.Call) scope {
	if call.UserOf(c).AuthorizeAll(auth.MayData) == nil {
		return sharedScope
	}
	return scope(strconv.FormatUint(uint64(c.Owner), 16) + "/")
}

func (s scope) key(name string) string { return string(s) + name }

func splitKey(key string) (s scope, name string) {
	end := strings.IndexByte(key, '/') + 1
	return scope(key[:end]), key[end:]
}

func (r *Runner) systemKey(key string) txn.Key { return r.tx.Key(record.SystemSpace, []byte(key)) }

// functionKey ignores the case of the name, as Redis does.
func (r *Runner) functionKey(s scope, name string) txn.Key {
	return r.systemKey(s.key(strings.ToLower(name)))
}

func (r *Runner) callable(s scope, name string) (record.Callable, bool) {
	f, expiry := state.Load(r.tx, r.functionKey(s, name), record.FunctionSubkey, record.DecodeCallable)
	return f, expiry != 0
}

// callFunction takes the arguments of FCALL.
func (r *Runner) callFunction(c *call.Call, args [][]byte) call.Reply {
	f, found := r.callable(scopeOf(c), string(args[0]))
	if !found {
		f, found = r.callable(sharedScope, string(args[0]))
	}
	if !found {
		return data.Error("ERR Function not found")
	}
	keys, problem := keyCount(args, "ERR Bad number of keys provided")
	if problem != "" {
		return data.Error(problem)
	}
	if call.CommandOf(c).ReadOnly && !f.ReadOnly {
		return data.Error("ERR Can not execute a script with write flag using *_ro command.")
	}
	p, err := r.compiledFunction(f)
	if err != nil {
		return data.Error(err.Error())
	}
	p.ReadOnly = f.ReadOnly
	return r.runScript(c, p, args[2:2+keys], args[2+keys:]).Reply
}

// compiledFunction returns a function that is ready to run. Statistics know it by the SHA-1 of its name.
func (r *Runner) compiledFunction(f record.Callable) (*program, error) {
	library := r.scripts.programs[libraryPrefix+f.SHA]
	if library == nil {
		stored, _ := r.library(f.Library)
		var err error
		library, err = r.compiledLibrary([]byte(stored.Source))
		if err != nil {
			return nil, err
		}
	}
	p := library.functions[f.Name]
	if p == nil {
		p = &program{Program: library.Function(f.Name), sha: []byte(script.SHA([]byte(f.Name))), excerpt: "FCALL " + f.Name}
		library.functions[f.Name] = p
		r.scripts.bytes += functionBytes
	}
	return p, nil
}

const (
	libraryPrefix = "library " // keeps a compiled library apart from a script with the same source
	functionBytes = 256        // about what a function takes besides its name, stored or compiled
)

func (r *Runner) compiledLibrary(source []byte) (*program, error) {
	sha := script.SHA(source)
	p, err := r.compiledBy(script.CompileLibrary, []byte(libraryPrefix+sha), source)
	if err == nil && p.functions == nil {
		p.sha = []byte(sha)
		p.functions = map[string]*program{}
	}
	return p, err
}
