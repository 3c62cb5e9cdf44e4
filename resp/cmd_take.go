package resp

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/tidwall/redcon"

	"limitd/algo"
	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

var (
	keyLimit  = []argument{{name: "key", kind: "key"}, {name: "limit", kind: "string"}}
	limitsArg = argument{name: "limit", kind: "block", multiple: true, oneOf: keyLimit}
	costArg   = argument{name: "units", kind: "integer", token: "COST", optional: true}
	costsArg  = argument{name: "cost", kind: "oneof", optional: true, oneOf: []argument{{name: "units", kind: "integer", token: "COST"}, {name: "units", kind: "integer", token: "COSTS", multiple: true}}}
	idArg     = argument{name: "token", kind: "string", token: "ID", optional: true}
	newIDArg  = argument{name: "token", kind: "string", token: "NEWID", optional: true}
	idTTLArg  = argument{name: "duration", kind: "string", token: "IDTTL", optional: true}
	peekArg   = argument{name: "peek", kind: "pure-token", token: "PEEK", optional: true}
	waitArg   = argument{name: "duration", kind: "string", token: "WAIT", optional: true}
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
	options := []argument{peekArg, idArg, {name: "trace", kind: "pure-token", token: "TRACE", optional: true},
		{name: "force", kind: "pure-token", token: "FORCE", optional: true}, idTTLArg, waitArg, newIDArg}
	return append(list,
		&command{
			name: "rl.take", arity: -3, ask: takes(false),
			flags: "write denyoom fast", lastKey: 1, group: "limit", since: "0.1.0", args: slices.Concat(keyLimit, []argument{costArg}, options),
			summary: "Charges COST (default 1) to a limit of a key, if it fits. " + limitSummary,
		},
		&command{
			name: "rl.peek", arity: -3, ask: takes(true),
			flags: "readonly fast", lastKey: 1, group: "limit", since: "0.1.0", args: append(keyLimit[:2:2], costArg),
			summary: "Reports whether COST (default 1) would be admitted, without charging it.",
		},
		&command{
			name: "rl.refund", arity: -4, ask: refund,
			flags: "write fast", lastKey: 1, group: "limit", since: "0.1.0", args: append(keyLimit[:2:2], argument{name: "n", kind: "integer"}, idArg,
				argument{name: "withcount", kind: "pure-token", token: "WITHCOUNT", optional: true}),
			summary: "Refunds up to n used units of a limit.",
		},
		&command{
			name: "rl.takeall", arity: -4, ask: takeAll, keysOf: keysOfTakeAll,
			flags: "write denyoom movablekeys", group: "limit", since: "0.1.0",
			args:    append([]argument{{name: "count", kind: "integer"}, limitsArg, costsArg}, options...),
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
			name: "rl.time", arity: -1, run: rlTime, settles: true,
			flags: "readonly fast", group: "limit", since: "0.1.0",
			summary: "Returns cluster time, calendar offset, cluster time minus wall clock (all in ms), term and leader.",
			args:    []argument{{name: "duration", kind: "string", token: "ADVANCE", optional: true}},
		},
	)
}

// takeOpts are the options of RL.TAKE.
const takeOpts = syntax.Cost | syntax.Peek | syntax.ID | syntax.Trace | syntax.Force | syntax.IDTTL | syntax.Wait | syntax.NewID

func (c *client) options() syntax.Options { return syntax.Options{MaxHold: c.srv.svc.MaxHold()} }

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

// takes makes RL.TAKE or RL.PEEK key limit [COST n] [option ...].
func takes(peek bool) func(*client, [][]byte) error {
	return func(c *client, args [][]byte) error {
		limit, err := c.limitOf(args[1], args[2])
		if err != nil {
			return err
		}
		o := c.options()
		if err := o.Read(args[3:], takeOpts, 0); err != nil {
			return err
		}
		if peek {
			o.Given |= syntax.Peek
		}
		c.beforeWait(&o)
		call := c.call(taken)
		call.Op, call.Key, call.Limit, call.Cost = limiter.Take, args[1], limit, o.Cost
		return c.decide(call, &o)
	}
}

// refund is RL.REFUND key limit n [ID token] [WITHCOUNT].
func refund(c *client, args [][]byte) error {
	limit, err := c.limitOf(args[1], args[2])
	if err != nil {
		return err
	}
	o := c.options()
	count := false
	for rest := args[4:]; len(rest) > 0; {
		switch name := rest[0]; {
		case wire.Is(name, "withcount") && !count:
			count, rest = true, rest[1:]
		case wire.Is(name, "id") && o.ID == nil:
			if err := o.Read(rest[:min(2, len(rest))], syntax.ID, 0); err != nil {
				return err
			}
			rest = rest[2:]
		default:
			return fmt.Errorf("unknown option %s, use ID token and WITHCOUNT, each at most once", syntax.Quoted(name))
		}
	}
	n, err := syntax.Integer("n", args[3])
	switch {
	case err != nil:
		return err
	case n < 1:
		return fmt.Errorf("n must be 1 or more, not %d: it is the number of units to refund", n)
	}
	call := c.call(taken)
	call.Op, call.Key, call.Limit, call.Cost = limiter.Take, args[1], limit, -n
	call.ID, call.CountRefund = o.ID, count
	return c.verify(call)
}

// takeAll is RL.TAKEALL count key limit [key limit ...] [COST n|COSTS n1 ...] [option ...].
func takeAll(c *client, args [][]byte) error {
	o := c.options()
	return c.severalLimits(args, &o, takeOpts|syntax.Costs)
}

// severalLimits gathers a call whose count is args[1].
func (c *client) severalLimits(args [][]byte, o *syntax.Options, allowed syntax.Option) error {
	count, err := syntax.Integer("count", args[1])
	if err != nil {
		return err
	}
	if err := service.CheckCount(count); err != nil {
		return err
	}
	n := int(count)
	if len(args) < 2+2*n {
		return fmt.Errorf("count is %d, so %d keys with a limit each are needed, and there are %d arguments after it", n, n, len(args)-2)
	}
	if err := o.Read(args[2+2*n:], allowed, n); err != nil {
		return err
	}
	c.beforeWait(o)
	parts := c.s.chunk.NewParts(n)
	for i := range parts {
		p := &parts[i]
		p.Key = args[2+2*i]
		if p.Limit, err = c.limitOf(p.Key, args[3+2*i]); err != nil {
			return fmt.Errorf("%w, the %s", err, ordinal(i+1))
		}
		if p.Cost = o.Cost; o.Costs != nil {
			if p.Cost, err = syntax.Units("COSTS", o.Costs[i]); err != nil {
				return err
			}
		}
	}
	call := c.call(takenAll)
	call.Op, call.Key, call.Parts = limiter.TakeAll, args[2], parts
	return c.decide(call, o)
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

// decide completes the call that was gathered last with its options.
func (c *client) decide(call *limiter.Call, o *syntax.Options) error {
	call.Peek, call.Traced, call.Force, call.ID = o.Has(syntax.Peek), o.Has(syntax.Trace), o.Has(syntax.Force), o.ID
	call.NewID = o.Has(syntax.NewID)
	if o.Has(syntax.IDTTL | syntax.Hold) {
		if call.Body == nil {
			call.Body = &limiter.Body{}
		}
		call.Body.IDTTL, call.Body.Hold = o.IDTTL, limiter.Hold{Name: o.Hold, TTL: o.TTL}
	}
	err := c.verify(call)
	if err == nil && o.Wait > 0 {
		c.settleWithin(time.Duration(o.Wait))
	}
	return err
}

var taken = &form{appendTaken}

// appendTaken is the reply of RL.TAKE: allowed, limit, remaining, retry_after_ms,
// reset_after_ms, delay_ms, at_ms, with TRACE the origin, with WITHCOUNT the units refunded.
// The same in RESP2 and RESP3.
func appendTaken(dst []byte, call *limiter.Call) []byte {
	v := &call.Verdict
	if call.Traced || call.CountRefund {
		dst = append(dst, "*8\r\n"...)
	} else {
		dst = append(dst, "*7\r\n"...)
	}
	dst = wire.AppendInt(dst, int64(oneIf(v.Allowed)))
	dst = appendLimitOf(dst, v)
	dst = wire.AppendInt(dst, ceilMS(call.At))
	if call.CountRefund {
		dst = wire.AppendInt(dst, call.N)
	} else if call.Traced {
		dst = appendOrigin(dst, call)
	}
	return dst
}

var takenAll = &form{appendTakenAll}

// appendTakenAll is the reply of RL.TAKEALL: allowed, denied_by, retry_after_ms, at_ms,
// and for each limit limit, remaining, retry_after_ms, reset_after_ms, delay_ms; with TRACE the origin.
func appendTakenAll(dst []byte, call *limiter.Call) []byte {
	dst = redcon.AppendArray(dst, 4+len(call.Parts)+oneIf(call.Traced))
	dst = wire.AppendInt(dst, int64(oneIf(call.Verdict.Allowed)))
	dst = wire.AppendInt(dst, call.N)
	dst = wire.AppendInt(dst, limiter.Millis(call.Verdict.RetryAfter))
	dst = wire.AppendInt(dst, ceilMS(call.At))
	for i := range call.Parts {
		dst = append(dst, "*5\r\n"...)
		dst = appendLimitOf(dst, &call.Parts[i].Verdict)
	}
	if call.Traced {
		dst = appendOrigin(dst, call)
	}
	return dst
}

// appendLimitOf is limit, remaining, retry_after_ms, reset_after_ms, delay_ms.
func appendLimitOf(dst []byte, v *algo.Verdict) []byte {
	dst = wire.AppendInt(dst, v.Limit)
	dst = wire.AppendInt(dst, v.Remaining)
	dst = wire.AppendInt(dst, limiter.Millis(v.RetryAfter))
	dst = wire.AppendInt(dst, limiter.Millis(v.ResetAfter))
	return wire.AppendInt(dst, limiter.Millis(v.Delay))
}

var listed = &form{appendListed}

// appendListed is the reply of RL.LIST: for each record algorithm, period (of
// calendar windows with their options), used, expires_in_ms.
func appendListed(dst []byte, call *limiter.Call) []byte {
	dst = redcon.AppendArray(dst, len(call.Parts))
	for i := range call.Parts {
		p := &call.Parts[i]
		name, period := "unknown", ""
		ident, held := bytes.CutPrefix(p.Ident, []byte{algo.HeldKind})
		if id, err := algo.ReadIdent(ident); err == nil {
			name, period = id.Algorithm.Name(), id.String()
		}
		if held {
			name = "held:" + name
		}
		dst = redcon.AppendArray(dst, 4)
		dst = redcon.AppendBulkString(dst, name)
		dst = redcon.AppendBulkString(dst, period)
		dst = wire.AppendInt(dst, p.N)
		dst = wire.AppendInt(dst, limiter.Millis(p.Verdict.ResetAfter))
	}
	return dst
}

// appendOrigin is the last element of a reply with TRACE: names and values in turn, as
// strings.
func appendOrigin(dst []byte, call *limiter.Call) []byte {
	o := call.Origin
	if o == nil {
		o = &limiter.Origin{}
	}
	v := &call.Verdict
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	index := func(n uint64) string { return strconv.FormatUint(n, 10) }
	pairs := [...]string{
		"index", index(o.Index), "base", index(o.Base), "term", index(o.Term), "round", index(o.Round), "seq", index(o.Seq), "node", o.Node,
		"at_ns", number(call.At), "retry_ns", number(v.RetryAfter), "reset_ns", number(v.ResetAfter), "delay_ns", number(v.Delay),
		"repeated", strconv.Itoa(oneIf(call.Repeated)),
	}
	dst = redcon.AppendArray(dst, len(pairs))
	for _, s := range pairs {
		dst = redcon.AppendBulkString(dst, s)
	}
	return dst
}
