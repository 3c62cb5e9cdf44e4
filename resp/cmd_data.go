package resp

import (
	"cmp"
	"errors"

	"github.com/tidwall/redcon"

	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/internal/wire"
	"limitd/limiter"
)

// The leader parses and runs data commands and scripts; this front end only passes them on.

func dataCommands() []*command {
	list := []*command{{
		name: "keys", arity: 2, ask: generic(limiter.CommandKeys), needs: MayData, flags: "readonly", group: "generic", since: "0.2.0",
		args: []argument{{name: "pattern", kind: "pattern"}}, summary: "Returns the matching keys, unless too many records are stored.",
	}}
	for _, d := range data.Commands {
		cmd := &command{
			name: d.Name, arity: d.Arity, ask: generic(d.Name), needs: MayData, lastKey: d.Keys, args: keyArg,
			flags: [...]string{data.Reads: "readonly", data.Shrinks: "write", data.Grows: "write denyoom"}[d.Access],
			group: d.Group, since: "0.2.0", summary: d.Summary,
		}
		if d.Since >= fsm.VersionSets {
			cmd.since = "0.3.0"
		}
		if d.Since >= fsm.VersionBulk {
			cmd.since = "0.4.0"
		}
		if d.KeyStep > 0 {
			cmd.lastKey, cmd.keyStep = -1, d.KeyStep
		}
		if d.Syntax != "" {
			cmd.args = []argument{keyArg[0], {name: d.Syntax, kind: "string"}}
		}
		if d.Counted {
			cmd.lastKey, cmd.flags = 0, cmd.flags+" movablekeys"
			cmd.keysOf = func(args [][]byte) [][]byte { return data.CountedKeys(args[1:]) }
			cmd.args = append([]argument{{name: "numkeys", kind: "integer"}}, cmd.args...)
		}
		list = append(list, cmd)
	}
	return list
}

func scriptCommands() []*command {
	eval := func(name, first, flags, summary string) *command {
		return &command{
			name: name, arity: -3, ask: generic(name), needs: MayScript, keysOf: keysOfScript, flags: flags + "noscript movablekeys", summary: summary,
			args: []argument{{name: first, kind: "string"}, {name: "numkeys", kind: "integer"},
				{name: "key", kind: "key", optional: true, multiple: true}, {name: "arg", kind: "string", optional: true, multiple: true}},
		}
	}
	list := []*command{
		eval(limiter.CommandEval, "script", "write ", "Runs a Lua script on the leader, in one transaction."),
		eval(limiter.CommandEvalSHA, "sha1", "write ", "Runs a cached script."),
		eval(limiter.CommandEvalRO, "script", "readonly ", "Runs a script that may not write."),
		eval(limiter.CommandEvalSHARO, "sha1", "readonly ", "Runs a cached script that may not write."),
		{name: "script", arity: -2, summary: "Commands about the cluster's script cache.", later: []string{"debug"}, subs: []*command{
			{name: "script|load", arity: 3, ask: generic(limiter.CommandScriptLoad), needs: MayScript, flags: "write noscript",
				args: []argument{{name: "script", kind: "string"}}, summary: "Caches a script and returns its SHA-1."},
			{name: "script|exists", arity: -3, ask: generic(limiter.CommandScriptExists), needs: MayScript, flags: "readonly noscript",
				args: []argument{{name: "sha1", kind: "string", multiple: true}}, summary: "Reports which scripts are cached."},
			{name: "script|flush", arity: -2, ask: flushCode(limiter.CommandScriptFlush, "SCRIPT FLUSH only support SYNC|ASYNC option"), needs: MayAdmin, flags: "write noscript", summary: "Empties the cache."},
			{name: "script|kill", arity: 2, run: scriptKill, needs: MayScript, flags: "noscript", summary: "Does nothing: a script stops at its budget."},
		}},
		eval(limiter.CommandFCall, "function", "write ", "Runs a function on the leader, in one transaction.").addedIn("0.7.0"),
		eval(limiter.CommandFCallRO, "function", "readonly ", "Runs a function that has the flag no-writes.").addedIn("0.7.0"),
		functionCommand().addedIn("0.7.0"),
	}
	for _, cmd := range list {
		cmd.group, cmd.since = "scripting", cmp.Or(cmd.since, "0.2.0")
	}
	return list
}

func functionCommand() *command {
	return &command{name: "function", arity: -2, summary: "Commands about libraries of functions.", later: []string{"dump", "restore", "stats"}, subs: []*command{
		{name: "function|load", arity: -3, ask: generic(limiter.CommandFunctionLoad), needs: MayScript, flags: "write denyoom noscript",
			args:    []argument{{name: "replace", kind: "pure-token", token: "REPLACE", optional: true}, {name: "code", kind: "string"}},
			summary: "Stores a library and returns its name."},
		{name: "function|list", arity: -2, ask: generic(limiter.CommandFunctionList), needs: MayScript, flags: "readonly noscript",
			args:    []argument{{name: "pattern", kind: "pattern", token: "LIBRARYNAME", optional: true}, {name: "withcode", kind: "pure-token", token: "WITHCODE", optional: true}},
			summary: "Lists libraries and their functions."},
		{name: "function|delete", arity: 3, ask: generic(limiter.CommandFunctionDelete), needs: MayScript, flags: "write noscript",
			args: []argument{{name: "library", kind: "string"}}, summary: "Deletes a library."},
		{name: "function|flush", arity: -2, ask: flushCode(limiter.CommandFunctionFlush, "FUNCTION FLUSH only supports SYNC|ASYNC option"),
			needs: MayAdmin, flags: "write noscript", summary: "Deletes the libraries of all users."},
		{name: "function|kill", arity: 2, run: scriptKill, needs: MayScript, flags: "noscript", summary: "Does nothing: a function stops at its budget."},
	}}
}

func keysOfScript(args [][]byte) [][]byte { return data.CountedKeys(args[2:]) }

// flushCode makes SCRIPT FLUSH or FUNCTION FLUSH.
func flushCode(name, usage string) func(*client, [][]byte) error {
	return func(c *client, args [][]byte) error {
		hasMode := len(args) == 3 && (wire.Is(args[2], "sync") || wire.Is(args[2], "async"))
		if len(args) > 2 && !hasMode {
			return errors.New(usage)
		}
		return generic(name)(c, args)
	}
}

func scriptKill(_ *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendError(dst, "NOTBUSY No scripts in execution right now.")
}
