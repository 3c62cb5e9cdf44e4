package scripting

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"limitd/internal/base/glob"
	"limitd/internal/store/data"
	"limitd/internal/store/script"
	"limitd/internal/syntax"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Libraries are never evicted, because clients do not load them again.
const (
	maxLibraries    = 100  // in one scope
	maxAllLibraries = 1000 // beyond which only the shared scope can add any
	maxPattern      = 1024 // bytes, of LIBRARYNAME
)

func (r *Runner) library(key string) (record.Library, bool) {
	l, expiry := state.Load(r.tx, r.systemKey(key), record.LibrarySubkey, record.DecodeLibrary)
	r.tx.AddWork(len(l.Source)/64 + len(l.Functions))
	return l, expiry != 0
}

// libraries lists the shared libraries, and the private ones of restricted users.
// A function runs with the permissions of its caller, so a tenant
// must not be able to replace the code that others call. FUNCTION FLUSH deletes the libraries of
// all users, including removed ones.
func (r *Runner) libraries() record.Libraries {
	all, _ := state.Load(r.tx, r.systemKey(""), record.LibrarySubkey, record.DecodeLibraries)
	r.tx.AddWork(len(all))
	return all
}

func (r *Runner) librariesOf(s scope) record.Libraries {
	return slices.DeleteFunc(r.libraries(), func(key string) bool { return !strings.HasPrefix(key, string(s)) })
}

func (r *Runner) setLibraries(all record.Libraries) error {
	if len(all) == 0 {
		return r.tx.Remove(r.systemKey(""), record.LibrarySubkey)
	}
	slices.Sort(all)
	return r.tx.Store(state.Unbounded, r.systemKey(""), record.LibrarySubkey, all.Append(nil), record.Forever)
}

// loadLibrary takes the arguments of FUNCTION LOAD.
func (r *Runner) loadLibrary(c *call.Call, args [][]byte) (call.Reply, error) {
	options, source := args[:len(args)-1], args[len(args)-1]
	for _, option := range options {
		if !bytes.EqualFold(option, []byte("replace")) {
			return errorf("ERR Unknown option given: %s", syntax.Quoted(option)), nil
		}
	}
	name, err := script.LibraryName(source)
	if err != nil {
		return data.Error(err.Error()), nil
	}
	s := scopeOf(c)
	old, exists := r.library(s.key(name))
	switch {
	case exists && len(options) == 0:
		return errorf("ERR Library '%s' already exists", name), nil
	case old.Source == string(source): // an application loads it at each start, even if memory is full
		return data.Bulk(name), nil
	}
	p, err := r.compiledLibrary(source)
	if err != nil {
		return data.Error(err.Error()), nil
	}
	result := r.runScript(c, p, nil, nil)
	if result.Failed {
		return result.Reply, nil
	}
	if len(result.Functions) == 0 {
		return data.Error("ERR No functions registered"), nil
	}
	l := record.Library{Source: string(source)}
	for _, f := range result.Functions {
		if other, taken := r.callable(s, f.Name); taken && other.Library != s.key(name) {
			return errorf("ERR Function %s already exists", f.Name), nil
		}
		l.Functions = append(l.Functions, record.Function(f))
	}
	if exists {
		err = r.removeLibrary(s.key(name))
	} else {
		err = r.listNewLibrary(s, name)
	}
	if err != nil {
		return call.Reply{}, err
	}
	return data.Bulk(name), r.storeLibrary(s, name, l)
}

func errorf(format string, args ...any) call.Reply { return data.Error(fmt.Sprintf(format, args...)) }

var errLibraries = &call.Error{Status: call.Invalid, Text: fmt.Sprintf(
	"ERR too many libraries: a user can have %d, and all users %d; remove one with FUNCTION DELETE", maxLibraries, maxAllLibraries)}

func (r *Runner) listNewLibrary(s scope, name string) error {
	if len(r.librariesOf(s)) >= maxLibraries {
		return errLibraries
	}
	all := r.libraries()
	if s != sharedScope && len(all) >= maxAllLibraries {
		return errLibraries
	}
	return r.setLibraries(append(all, s.key(name)))
}

func (r *Runner) storeLibrary(s scope, name string, l record.Library) error {
	encoded, sha := l.Append(nil), script.SHA([]byte(l.Source))
	if text := r.tx.RoomForData(len(encoded) + functionBytes*len(l.Functions)); text != "" {
		return state.NoRoom(text)
	}
	for _, f := range l.Functions {
		callable := record.Callable{Name: f.Name, Library: s.key(name), SHA: sha, ReadOnly: slices.Contains(f.Flags, script.NoWrites)}
		if err := r.tx.Store(state.Unbounded, r.functionKey(s, f.Name), record.FunctionSubkey, callable.Append(nil), record.Forever); err != nil {
			return err
		}
	}
	return r.tx.Store(state.Unbounded, r.systemKey(s.key(name)), record.LibrarySubkey, encoded, record.Forever)
}

// removeLibrary removes a library and its functions, but leaves it in the list.
func (r *Runner) removeLibrary(key string) error {
	s, _ := splitKey(key)
	l, _ := r.library(key)
	for _, f := range l.Functions {
		if err := r.tx.Remove(r.functionKey(s, f.Name), record.FunctionSubkey); err != nil {
			return err
		}
	}
	return r.tx.Remove(r.systemKey(key), record.LibrarySubkey)
}

func (r *Runner) deleteLibrary(c *call.Call, name []byte) (call.Reply, error) {
	all := r.libraries()
	i := slices.Index(all, scopeOf(c).key(string(name)))
	if i < 0 {
		return data.Error("ERR Library not found"), nil
	}
	if err := r.removeLibrary(all[i]); err != nil {
		return call.Reply{}, err
	}
	return data.OK, r.setLibraries(slices.Delete(all, i, i+1))
}

// flushLibraries removes those of all scopes.
func (r *Runner) flushLibraries() error {
	for _, key := range r.libraries() {
		if err := r.removeLibrary(key); err != nil {
			return err
		}
	}
	return r.setLibraries(nil)
}

// listLibraries takes the arguments of FUNCTION LIST.
func (r *Runner) listLibraries(c *call.Call, args [][]byte) call.Reply {
	withCode, hasPattern, pattern := false, false, []byte("*")
	for ; len(args) > 0; args = args[1:] {
		switch {
		case !withCode && bytes.EqualFold(args[0], []byte("withcode")):
			withCode = true
		case hasPattern || !bytes.EqualFold(args[0], []byte("libraryname")):
			return errorf("ERR Unknown argument %s", syntax.Quoted(args[0]))
		case len(args) == 1:
			return data.Error("ERR library name argument was not given")
		case len(args[1]) > maxPattern:
			return errorf("ERR the pattern has at most %d bytes, not %d", maxPattern, len(args[1]))
		default:
			args = args[1:]
			hasPattern = true
			pattern = bytes.ToLower(args[0])
		}
	}
	reply := data.Array()
	for _, key := range r.librariesOf(scopeOf(c)) {
		_, name := splitKey(key)
		r.tx.AddWork(len(pattern) * len(name) / 64)
		if glob.Match(pattern, []byte(strings.ToLower(name))) {
			l, _ := r.library(key)
			reply.Items = append(reply.Items, libraryReply(name, l, withCode))
		}
	}
	return reply
}

func libraryReply(name string, l record.Library, withCode bool) call.Reply {
	functions := data.Array()
	for _, f := range l.Functions {
		description, flags := call.Reply{}, call.Reply{Type: data.ReplySet}
		if f.Description != nil {
			description = data.Bulk(*f.Description)
		}
		for _, flag := range f.Flags {
			flags.Items = append(flags.Items, data.Status(flag))
		}
		fields := []call.Reply{data.Bulk("name"), data.Bulk(f.Name), data.Bulk("description"), description, data.Bulk("flags"), flags}
		functions.Items = append(functions.Items, call.Reply{Type: data.ReplyMap, Items: fields})
	}
	fields := []call.Reply{data.Bulk("library_name"), data.Bulk(name), data.Bulk("engine"), data.Bulk("LUA"), data.Bulk("functions"), functions}
	if withCode {
		fields = append(fields, data.Bulk("library_code"), data.Bulk(l.Source))
	}
	return call.Reply{Type: data.ReplyMap, Items: fields}
}
