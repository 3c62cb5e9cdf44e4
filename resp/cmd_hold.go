package resp

import (
	"errors"
	"fmt"

	"limitd/internal/policy"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

func holdCommands() []*command {
	hold, ttl := argument{name: "hold", kind: "string"}, argument{name: "ttl", kind: "string"}
	return limitGroup([]*command{
		{
			name: "rl.reserve", arity: -6, ask: reserve, flags: "write denyoom movablekeys",
			keysOf:  func(args [][]byte) [][]byte { return keysOfTakeAll(args[2:]) },
			args:    []argument{hold, ttl, {name: "count", kind: "integer"}, limitsArg, costsArg, waitArg},
			summary: "Holds units on up to 32 limits, or on none, until the hold is committed, is cancelled or expires.",
		},
		{
			name: "rl.commit", arity: -2, ask: commit, flags: "write fast",
			args:    []argument{hold, costsArg, attrsArg, {name: "ok|fail", kind: "string", token: "OUTCOME", optional: true}},
			summary: "Ends a hold and charges its actual cost. Returns 0 if it was already settled.",
		},
		{
			name: "rl.cancel", arity: -2, ask: cancel, flags: "write fast",
			args:    []argument{hold, {name: "abandon", kind: "pure-token", token: "ABANDON", optional: true}},
			summary: "Ends a hold without charging it. Returns 0 if there was nothing to release.",
		},
		{
			name: "rl.renew", arity: 3, ask: renew, flags: "write fast", args: []argument{hold, ttl},
			summary: "Makes a hold expire ttl from now. Returns 0 if it has expired or is settled.",
		},
	})
}

// reserve is RL.RESERVE hold ttl count key limit [key limit ...] [COST n|COSTS n ...] [WAIT duration].
func reserve(c *client, args [][]byte) error {
	o := c.options()
	if err := o.Set(syntax.Hold, args[1:3]); err != nil {
		return err
	}
	return c.severalLimits(args[2:], &o, syntax.Cost|syntax.Costs|syntax.Wait)
}

// commit is RL.COMMIT hold [COST n|COSTS n ...] [name=n ...] [OUTCOME ok|fail].
func commit(c *client, args [][]byte) (err error) {
	h := limiter.Hold{Name: args[1]}
	add := func(arg, source string, value []byte) {
		var n int64
		n, err = syntax.Units(arg, value)
		h.Costs = append(h.Costs, limiter.ActualCost{For: source, Units: n})
	}
	for rest := args[2:]; len(rest) > 0 && err == nil; rest = rest[1:] {
		switch a, named := policy.ParseAttr(rest[0]); {
		case named && !wire.Is(a.Name, "outcome") && policy.ValidName(string(a.Name)):
			add(string(a.Name), string(a.Name), a.Value)
		case len(rest) > 1 && wire.Is(rest[0], "cost"):
			rest = rest[1:]
			add("COST", limiter.CostOfCall, rest[0])
		case len(rest) > 1 && wire.Is(rest[0], "costs") && !wire.Is(rest[1], "outcome"):
			for ; len(rest) > 1 && err == nil && !wire.Is(rest[1], "outcome"); rest = rest[1:] {
				add("COSTS", limiter.CostOfNext, rest[1])
			}
		case len(rest) > 1 && wire.Is(rest[0], "outcome") && h.Outcome == limiter.NoOutcome:
			if rest, h.Outcome = rest[1:], limiter.Success; wire.Is(rest[0], "fail") {
				h.Outcome = limiter.Failure
			} else if !wire.Is(rest[0], "ok") {
				err = errors.New("OUTCOME must be ok or fail, not " + syntax.Quoted(rest[0]))
			}
		default:
			err = fmt.Errorf("unexpected %s: use COST n or COSTS n1 n2 ..., name=n, OUTCOME ok|fail", syntax.Quoted(rest[0]))
		}
	}
	if err != nil {
		return err
	}
	return c.settleHold(h)
}

// cancel is RL.CANCEL hold [ABANDON].
func cancel(c *client, args [][]byte) error {
	h := limiter.Hold{Name: args[1], Action: limiter.Cancel}
	for _, arg := range args[2:] {
		if h.Action == limiter.Abandon || !wire.Is(arg, "abandon") {
			return fmt.Errorf("wrong number of arguments for 'rl.cancel' command: unexpected %s; use RL.CANCEL hold [ABANDON]", syntax.Quoted(arg))
		}
		h.Action = limiter.Abandon
	}
	return c.settleHold(h)
}

func renew(c *client, args [][]byte) error {
	ttl, err := syntax.Duration("ttl", args[2], c.srv.svc.MaxHold())
	if err != nil {
		return err
	}
	return c.settleHold(limiter.Hold{Name: args[1], Action: limiter.Renew, TTL: ttl})
}

func (c *client) settleHold(h limiter.Hold) error {
	return c.gather(number, limiter.Call{Op: limiter.Settle, Body: &limiter.Body{Hold: h}})
}
