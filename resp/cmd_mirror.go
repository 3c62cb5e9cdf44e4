package resp

import "limitd/limiter"

// mirrorCommand is RL.MIRROR, which limitd mirror and limitd import send.
func mirrorCommand() *command {
	id, number := argument{name: "id", kind: "string"}, argument{name: "number", kind: "integer"}
	return &command{name: "rl.mirror", since: "0.7.0", arity: -2, summary: "Commands about the switch between Redis and limitd.", subs: []*command{
		{name: "rl.mirror|get", arity: 2, ask: generic(limiter.CommandGetSwitches), needs: MayData | MayAdmin, flags: "readonly",
			summary: "Returns the switch of each Redis, as JSON."},
		{name: "rl.mirror|pause", arity: 4, ask: generic(limiter.CommandPauseSwitch), needs: MayAdmin, inMulti: barred, flags: "write admin",
			args: []argument{id, number}, summary: "Begins the time in which a switch to limitd is accepted."},
		{name: "rl.mirror|set", arity: 5, ask: generic(limiter.CommandSetSwitch), needs: MayAdmin, inMulti: barred, flags: "write admin",
			args: []argument{id, number, {name: "store", kind: "string"}}, summary: "Sets the store that answers."},
		{name: "rl.mirror|fence", arity: 5, ask: generic(limiter.CommandFence), needs: MayData | MayAdmin, flags: "readonly",
			args: []argument{id, number, {name: "state", kind: "string"}}, summary: "Aborts its transaction if the switch has moved on."},
	}}
}
