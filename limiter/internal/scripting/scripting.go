// Package scripting runs Redis's data commands and Lua scripts in a round.
//
// A front end passes them to the leader unparsed. Only their effects are replicated, so followers
// never run Lua. A published message is an effect too: each node hands it to its own subscribers
// when it applies the entry. internal/store has the data types and the Lua machine.
//
// # Terms
//
//   - A fingerprint is a hash of all records of a key. WATCH takes one and EXEC sends it back, so
//     the leader keeps no sessions.
//   - The host runs the commands that a script calls, under the permissions of the script's user.
//   - A scope is a set of libraries of Redis Functions: the shared one, or that of a restricted user.
//   - A runaway is a script that has exceeded its budget of steps.
package scripting

import (
	"limitd/internal/base/pubsub"
	"limitd/internal/base/refusal"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/shard"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
)

// Config holds the settings of a node that concern scripts.
type Config struct {
	MaxKey      int
	Subscribers func(kind pubsub.Kind, channel string) int // on this node; may be nil
	Unsupported func(command []byte)                       // is told when a script calls one; may be nil
	Refusals    *refusal.Log                               // is told of errors that a script could swallow; may be nil
	Observer    Observer                                   // may be nil
}

// Runner runs commands in a transaction.
type Runner struct {
	cfg     Config
	tx      *state.Tx
	taker   *take.Taker
	guard   *shard.Guard
	scripts *scripts
}

// New returns the runner of tx, whose taker and guard are given.
func New(cfg Config, tx *state.Tx, taker *take.Taker, guard *shard.Guard) Runner {
	return Runner{cfg: cfg, tx: tx, taker: taker, guard: guard, scripts: &scripts{}}
}

// Stack makes the runner share the compiled scripts, and the account of runaways, of the round before.
func (r *Runner) Stack(below *Runner) { r.scripts = below.scripts }

// Run runs a command that is not typed, and returns its reply. After an error or an error reply, the
// caller rolls the transaction back, unless the command is a script: that has already undone what it must.
func (r *Runner) Run(c *call.Call) (call.Reply, error) {
	cmd, args := call.CommandOf(c), c.Body.Args[1:]
	if cmd.Data != nil {
		return r.tx.RunData(c.NS, cmd.Data, args), nil
	}
	if cmd.Script == call.ByName {
		return r.callFunction(c, args), nil
	}
	if cmd.Script != call.NoScript {
		return r.eval(c, args), nil
	}
	switch string(c.Body.Args[0]) {
	case call.CommandKeys:
		return r.matchingKeys(c, args[0]), nil
	case call.CommandScan:
		return r.scanKeys(c, args), nil
	case call.CommandWatch:
		return r.watch(c.NS, args), nil
	case call.CommandUnchanged:
		return call.Reply{}, r.checkUnchanged(c.NS, args[0], args[1])
	case call.CommandPublish:
		return r.publish(pubsub.Channel, args[0], args[1]), nil
	case call.CommandShardPublish:
		return r.publish(pubsub.Shard, args[0], args[1]), nil
	case call.CommandScriptLoad:
		return r.loadScript(args[0])
	case call.CommandScriptExists:
		return r.scriptsExist(args), nil
	case call.CommandScriptFlush:
		return data.OK, r.flushScripts()
	case call.CommandFunctionLoad:
		return r.loadLibrary(c, args)
	case call.CommandFunctionList:
		return r.listLibraries(c, args), nil
	case call.CommandFunctionDelete:
		return r.deleteLibrary(c, args[0])
	case call.CommandFunctionFlush:
		return data.OK, r.flushLibraries()
	}
	return call.Reply{}, call.Unsupported
}
