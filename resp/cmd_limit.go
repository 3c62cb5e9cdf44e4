package resp

import (
	"errors"
	"fmt"

	"limitd/algo"
	"limitd/internal/service"
	"limitd/limiter"
	"limitd/resp/internal/wire"
)

func limitCommands() []*command {
	throttleArgs := []argument{
		{name: "key", kind: "key"}, {name: "max_burst", kind: "integer"}, {name: "count", kind: "integer"},
		{name: "period", kind: "integer"}, {name: "quantity", kind: "integer", optional: true},
	}
	var list []*command
	for _, name := range []string{"cl.throttle", "rl.throttle"} {
		list = append(list, &command{
			name: name, arity: -5, usage: throttleUsage, ask: throttle,
			flags: "write denyoom fast", lastKey: 1, group: "limit", since: "0.1.0", args: throttleArgs,
			summary: "Charges quantity (default 1) to a limit of count per period seconds with a burst of max_burst + 1, if it fits.",
		})
	}
	const limitSummary = "A limit is [algorithm:]limit/period[,option...], as in 100/1m or log:3/10m."
	keyLimit := []argument{{name: "key", kind: "key"}, {name: "limit", kind: "string"}}
	cost := argument{name: "units", kind: "integer", token: "COST", optional: true}
	traced := argument{name: "trace", kind: "pure-token", token: "TRACE", optional: true}
	id := argument{name: "token", kind: "string", token: "ID", optional: true}
	peek := argument{name: "peek", kind: "pure-token", token: "PEEK", optional: true}
	return append(list,
		&command{
			name: "rl.take", arity: -3, ask: takes(false),
			flags: "write denyoom fast", lastKey: 1, group: "limit", since: "0.1.0", args: append(keyLimit[:2:2], cost, peek, id, traced),
			summary: "Charges COST (default 1) to a limit of a key, if it fits. " + limitSummary,
		},
		&command{
			name: "rl.peek", arity: -3, ask: takes(true),
			flags: "readonly fast", lastKey: 1, group: "limit", since: "0.1.0", args: append(keyLimit[:2:2], cost),
			summary: "Reports whether COST (default 1) would be admitted, without charging it.",
		},
		&command{
			name: "rl.refund", arity: -4, ask: refund,
			flags: "write fast", lastKey: 1, group: "limit", since: "0.1.0", args: append(keyLimit[:2:2], argument{name: "n", kind: "integer"}, id,
				argument{name: "withcount", kind: "pure-token", token: "WITHCOUNT", optional: true}),
			summary: "Refunds up to n used units of a limit.",
		},
		&command{
			name: "rl.takeall", arity: -4, ask: takeAll, keysOf: keysOfTakeAll,
			flags: "write denyoom movablekeys", group: "limit", since: "0.1.0",
			args: []argument{{name: "count", kind: "integer"}, {name: "limit", kind: "block", multiple: true, oneOf: keyLimit},
				{name: "cost", kind: "oneof", optional: true, oneOf: []argument{{name: "units", kind: "integer", token: "COST"}, {name: "units", kind: "integer", token: "COSTS", multiple: true}}}, peek, id, traced},
			summary: "Charges up to 32 limits of any keys if all have room, else none, and says which one denied.",
		},
		&command{
			name: "rl.list", arity: 2, ask: listOf,
			flags: "readonly fast", lastKey: 1, group: "limit", since: "0.1.0", args: keyArg,
			summary: "Returns algorithm, period, what is used and ms to expiry of each limit that a key holds.",
		},
		&command{
			name: "rl.reset", arity: -2, ask: keyed(limiter.Reset, number),
			flags: "write", lastKey: -1, group: "limit", since: "0.1.0", args: keyArgs,
			summary: "Removes all limits of keys, so that they are full again.",
		},
		&command{
			name: "rl.time", arity: 1, run: rlTime, settles: true,
			flags: "readonly fast", group: "limit", since: "0.1.0",
			summary: "Returns cluster time, calendar offset, cluster time minus wall clock (all in ms), term and leader.",
		},
	)
}

// The RL commands that decide under limit expressions.

// takeOptions are what may stand behind the limits of RL.TAKE, RL.PEEK and RL.TAKEALL.
type takeOptions struct {
	peek  bool
	cost  int64
	trace bool
	costs [][]byte // COSTS: one for each limit; nil: cost for all
	id    []byte   // empty: none
}

// options reads them, each at most once and in any order; n is the number of limits, 0:
// there is one and no COSTS.
func (o *takeOptions) read(args [][]byte, n int) error {
	o.cost = 1
	var cost, peek bool
	for len(args) > 0 {
		name := args[0]
		switch {
		case wire.Is(name, "cost") && !cost:
			if len(args) < 2 {
				return errors.New("COST needs a value: the units to charge, 0 or more")
			}
			var err error
			if o.cost, err = costOf("COST", args[1]); err != nil {
				return err
			}
			cost, args = true, args[2:]
		case wire.Is(name, "costs") && !cost && n > 0:
			if len(args) < 1+n {
				return fmt.Errorf("COSTS needs a value for each of the %d limits", n)
			}
			o.costs, cost, args = args[1:1+n], true, args[1+n:]
		case wire.Is(name, "peek") && !peek:
			o.peek, peek, args = true, true, args[1:]
		case wire.Is(name, "id") && o.id == nil:
			if len(args) < 2 {
				return errors.New("ID needs a value: the token of the call")
			}
			o.id, args = args[1], args[2:]
		case wire.Is(name, "trace") && !o.trace:
			o.trace, args = true, args[1:]
		case wire.Is(name, "cost"), wire.Is(name, "costs"), wire.Is(name, "peek"), wire.Is(name, "id"), wire.Is(name, "trace"):
			return fmt.Errorf("unexpected %s: use COST or COSTS, PEEK, ID and TRACE, each at most once; COSTS only with RL.TAKEALL", quoted(name))
		default:
			options := "COST n, PEEK, ID token, TRACE"
			if n > 0 {
				options = fmt.Sprintf("COST n or COSTS n1 ... n%d, PEEK, ID token, TRACE", n)
			}
			return fmt.Errorf("unknown option %s, use %s", quoted(name), options)
		}
	}
	if o.id != nil {
		return service.CheckID(o.id, o.peek)
	}
	return nil
}

// costOf reads units to charge.
func costOf(arg string, b []byte) (int64, error) {
	n, ok := wire.ParseInt(b)
	if !ok {
		return 0, notInteger(arg, b)
	}
	return n, service.CheckCost(arg, n)
}

// limitOf reads a key and its limit.
func (c *client) limitOf(key, expr []byte) (algo.Limit, error) {
	if err := c.srv.svc.CheckKeys(key); err != nil {
		return algo.Limit{}, err
	}
	l, err := c.srv.svc.Parse(expr)
	if err != nil {
		return algo.Limit{}, fmt.Errorf("limit %w", err)
	}
	return l, nil
}

// takes makes RL.TAKE or RL.PEEK key limit [COST n] [PEEK] [ID token] [TRACE].
func takes(peek bool) func(*client, [][]byte) error {
	return func(c *client, args [][]byte) error {
		limit, err := c.limitOf(args[1], args[2])
		if err != nil {
			return err
		}
		o := takeOptions{peek: peek}
		if err := o.read(args[3:], 0); err != nil {
			return err
		}
		call := c.call(taken)
		call.Op, call.Key, call.Limit, call.Cost, call.Peek = limiter.Take, args[1], limit, o.cost, o.peek
		call.ID, call.Traced = o.id, o.trace
		return nil
	}
}

// refund is RL.REFUND key limit n [ID token] [WITHCOUNT].
func refund(c *client, args [][]byte) error {
	limit, err := c.limitOf(args[1], args[2])
	if err != nil {
		return err
	}
	var o takeOptions
	count := false
	for rest := args[4:]; len(rest) > 0; {
		switch name := rest[0]; {
		case wire.Is(name, "withcount") && !count:
			count, rest = true, rest[1:]
		case wire.Is(name, "id") && o.id == nil:
			if err := o.read(rest[:min(2, len(rest))], 0); err != nil {
				return err
			}
			rest = rest[2:]
		default:
			return fmt.Errorf("unknown option %s, use ID token and WITHCOUNT, each at most once", quoted(name))
		}
	}
	n, ok := wire.ParseInt(args[3])
	switch {
	case !ok:
		return notInteger("n", args[3])
	case n < 1:
		return fmt.Errorf("n must be 1 or more, not %d: it is the number of units to refund", n)
	}
	call := c.call(taken)
	call.Op, call.Key, call.Limit, call.Cost = limiter.Take, args[1], limit, -n
	call.ID, call.CountRefund = o.id, count
	return nil
}

// takeAll is RL.TAKEALL count key limit [key limit ...] [COST n|COSTS n1 ...] [PEEK] [ID token] [TRACE].
func takeAll(c *client, args [][]byte) error {
	count, ok := wire.ParseInt(args[1])
	if !ok {
		return notInteger("count", args[1])
	}
	if err := service.CheckCount(count); err != nil {
		return err
	}
	n := int(count)
	if len(args) < 2+2*n {
		return fmt.Errorf("count is %d, so %d keys with a limit each are needed, and there are %d arguments after it", n, n, len(args)-2)
	}
	var o takeOptions
	if err := o.read(args[2+2*n:], n); err != nil {
		return err
	}
	parts := c.s.chunk.NewParts(n)
	for i := range parts {
		p := &parts[i]
		p.Key = args[2+2*i]
		var err error
		if p.Limit, err = c.limitOf(p.Key, args[3+2*i]); err != nil {
			return fmt.Errorf("%w, the %s", err, ordinal(i+1))
		}
		if p.Cost = o.cost; o.costs != nil {
			if p.Cost, err = costOf("COSTS", o.costs[i]); err != nil {
				return err
			}
		}
	}
	if err := limiter.CheckParts(parts); err != nil {
		return err
	}
	call := c.call(takenAll)
	call.Op, call.Key, call.Parts, call.Peek = limiter.TakeAll, args[2], parts, o.peek
	call.ID, call.Traced = o.id, o.trace
	return nil
}

// keysOfTakeAll is where the keys of RL.TAKEALL are; nil: they cannot be told.
func keysOfTakeAll(args [][]byte) (keys [][]byte) {
	n, ok := wire.ParseInt(args[1])
	if !ok || n < 1 || n > limiter.MaxParts || len(args) < 2+2*int(n) {
		return nil
	}
	for i := range int(n) {
		keys = append(keys, args[2+2*i])
	}
	return keys
}

func ordinal(n int) string {
	suffix := "th"
	switch {
	case n%10 == 1 && n != 11:
		suffix = "st"
	case n%10 == 2 && n != 12:
		suffix = "nd"
	case n%10 == 3 && n != 13:
		suffix = "rd"
	}
	return fmt.Sprintf("%d%s limit", n, suffix)
}

// listOf is RL.LIST key.
func listOf(c *client, args [][]byte) error {
	if err := c.srv.svc.CheckKeys(args[1]); err != nil {
		return err
	}
	call := c.call(listed)
	call.Op, call.Key = limiter.List, args[1]
	return nil
}

// waitMS is a time to wait in ms, rounded up. An int64 of ns has below 2^53 of them, so
// every client can hold it.
func waitMS(ns int64) int64 {
	if ns == algo.Never {
		return -1
	}
	return ceilMS(ns)
}
