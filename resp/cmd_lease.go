package resp

import (
	"slices"

	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

func leaseCommands() []*command {
	return limitGroup([]*command{{
		name: "rl.lease", arity: -4, ask: lease, flags: "write denyoom fast", lastKey: 1,
		args: slices.Concat(keyLimit, []argument{
			{name: "max", kind: "integer"}, {name: "n", kind: "integer", token: "MIN", optional: true},
			idArg, {name: "duration", kind: "string", token: "TTL", optional: true},
		}),
		summary: "Charges as many units as are available, up to max, for the caller to spend from memory.",
	}})
}

// lease is RL.LEASE key limit max [MIN n] [ID token] [TTL duration].
func lease(c *client, args [][]byte) error {
	limit, err := c.limitOf(args[1], args[2])
	if err != nil {
		return err
	}
	most, err := syntax.Integer("max", args[3])
	if err != nil {
		return err
	}
	o := c.options()
	if err := o.Read(args[4:], syntax.Min|syntax.ID|syntax.TTL, 0); err != nil {
		return err
	}
	call := c.call(leased)
	call.Op, call.Key, call.Limit, call.Cost = limiter.Lease, args[1], limit, o.Cost
	call.Body = &limiter.Body{Lease: limiter.LeaseTerms{Max: most, TTL: o.TTL}}
	return c.decide(call, &o)
}

var leased = &form{appendLeased}

// appendLeased is the reply of RL.LEASE: granted, valid_ms, retry_after_ms, limit, remaining,
// reset_after_ms, at_ms.
func appendLeased(dst []byte, call *limiter.Call) []byte {
	v := &call.Verdict
	dst = append(dst, "*7\r\n"...)
	for _, n := range [...]int64{
		call.N, call.Body.Lease.ValidMillis(), limiter.Millis(v.RetryAfter),
		v.Limit, v.Remaining, limiter.Millis(v.ResetAfter), ceilMS(call.At),
	} {
		dst = wire.AppendInt(dst, n)
	}
	return dst
}
