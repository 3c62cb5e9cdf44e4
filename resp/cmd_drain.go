package resp

import (
	"fmt"
	"slices"

	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

func drainCommands() []*command {
	return limitGroup([]*command{{
		name: "rl.drain", since: "0.4.0", arity: -3, ask: drain, flags: "write denyoom fast", lastKey: 1,
		args: slices.Concat(keyLimit, []argument{
			{name: "n", kind: "integer", token: "TO", optional: true},
			{name: "duration", kind: "string", token: "FOR", optional: true},
		}),
		summary: "Lowers what is left of a limit, or pauses it.",
	}})
}

// drain is RL.DRAIN key limit [TO n] [FOR duration].
func drain(c *client, args [][]byte) error {
	limit, err := c.limitOf(args[1], args[2])
	if err != nil {
		return err
	}
	var to, pause int64
	hasTo := false
	for rest := args[3:]; len(rest) > 0; rest = rest[2:] {
		switch name := rest[0]; {
		case len(rest) > 1 && wire.Is(name, "to") && !hasTo:
			to, err = syntax.Integer("TO", rest[1])
			hasTo = true
		case len(rest) > 1 && wire.Is(name, "for") && pause == 0:
			pause, err = syntax.Duration("FOR", rest[1], c.options().MaxHold)
		default:
			err = fmt.Errorf("unexpected %s, use TO n and FOR duration, each at most once", syntax.Quoted(name))
		}
		if err != nil {
			return err
		}
	}
	call := c.call(taken)
	call.Op, call.Key, call.Limit, call.Cost = limiter.Drain, args[1], limit, to
	call.Body = &limiter.Body{Pause: pause}
	return c.verify(call)
}
