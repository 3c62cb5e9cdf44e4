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
			{name: "script|flush", arity: -2, ask: scriptFlush, needs: MayAdmin, flags: "write noscript", summary: "Empties the cache."},
			{name: "script|kill", arity: 2, run: scriptKill, needs: MayScript, flags: "noscript", summary: "Does nothing: a script stops at its budget."},
		}},
	}
	for _, cmd := range list {
		cmd.group, cmd.since = "scripting", cmp.Or(cmd.since, "0.2.0")
	}
	return list
}

func keysOfScript(args [][]byte) [][]byte { return data.CountedKeys(args[2:]) }

func scriptFlush(c *client, args [][]byte) error {
	if len(args) > 3 || len(args) == 3 && !wire.Is(args[2], "sync") && !wire.Is(args[2], "async") {
		return errors.New("SCRIPT FLUSH only support SYNC|ASYNC option")
	}
	return generic(limiter.CommandScriptFlush)(c, args)
}

func scriptKill(_ *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendError(dst, "NOTBUSY No scripts in execution right now.")
}
