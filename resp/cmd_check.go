package resp

import (
	"bytes"
	"errors"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

var (
	policyArg = argument{name: "policy", kind: "string"}
	attrsArg  = argument{name: "name=value", kind: "string", optional: true, multiple: true}
)

const usesPolicies = MayLimit | MayRead | MayPolicy

func checkCommands() []*command {
	hold := argument{name: "hold", kind: "block", token: "HOLD", optional: true, oneOf: []argument{{name: "name", kind: "string"}, {name: "ttl", kind: "string"}}}
	return limitGroup(append(keySearchCommands(), []*command{
		{
			name: "rl.check", arity: -2, ask: check, needs: MayLimit | MayRead, flags: "write denyoom fast",
			args: []argument{policyArg, attrsArg, costArg, peekArg, idArg, newIDArg, idTTLArg, hold, waitArg, {name: "refund", kind: "pure-token", token: "REFUND", optional: true},
				{name: "withheaders", kind: "pure-token", token: "WITHHEADERS", optional: true}},
			summary: "Decides a call under a policy, and charges all of its matching rules or none.",
		},
		blocking(explain, &command{
			name: "rl.explain", arity: -2, needs: usesPolicies, flags: "readonly", args: []argument{policyArg, attrsArg, costArg},
			summary: "Returns how each rule of a policy treats a call, with its key and usage. Charges nothing.",
		}),
		{
			name: "rl.signal", arity: -2, ask: signal, needs: MayPolicy, flags: "write", args: []argument{{name: "name", kind: "string"}, attrsArg},
			summary: "Reports p99_ms, errors or load for adaptive and shedding rules.",
		},
		blocking(overview, &command{
			name: "rl.overview", arity: -1, flags: "readonly", args: []argument{{name: "policy", kind: "string", optional: true}},
			summary: "Returns the cluster's rates, nodes, policy counts, most-denied keys and budgets as JSON.",
		}),
		blocking(top, &command{
			name: "rl.top", arity: -1, flags: "readonly",
			args:    []argument{{name: "policy", kind: "string", optional: true}, {name: "n", kind: "integer", token: "COUNT", optional: true}},
			summary: "Returns the keys that all nodes have denied most in the last 5 to 10 minutes.",
		}),
	}...))
}

// blocking completes a command that calls the service itself, after the calls before it.
func blocking(run func(c *client, dst []byte, args [][]byte) ([]byte, error), cmd *command) *command {
	cmd.settles, cmd.inMulti = true, barred
	cmd.run = func(c *client, dst []byte, args [][]byte) []byte {
		c.permit.release()
		out, err := run(c, dst, args)
		failed, ok := errors.AsType[*service.CallError](err)
		c.batch.changed = c.batch.changed || (cmd.needs == auth.MayPolicy || cmd.has("write")) && (err == nil || ok && failed.Status == limiter.InDoubt)
		switch {
		case err == nil:
			return out
		case !ok:
			return redcon.AppendError(dst, refusal(err))
		case triggersResend(failed.Status):
			return redcon.AppendError(dst, c.outageError(failed.Text, c.batch.resendable()))
		}
		return redcon.AppendError(dst, c.front.redirect(failed.Text))
	}
	return cmd
}

// splitAttrs separates the leading name=value arguments from the rest.
func splitAttrs(args [][]byte) (attrs, rest [][]byte) {
	n := 0
	for n < len(args) && bytes.IndexByte(args[n], '=') >= 0 {
		n++
	}
	return args[:n], args[n:]
}

func appendAttrs(dst []policy.Attr, args [][]byte) []policy.Attr {
	for _, arg := range args {
		a, _ := policy.ParseAttr(arg)
		dst = append(dst, a)
	}
	return dst
}

// check is RL.CHECK policy [name=value ...] [option ...].
func check(c *client, args [][]byte) error {
	attrs, rest := splitAttrs(args[2:])
	o := c.options()
	if err := o.Read(rest, syntax.Cost|syntax.Peek|syntax.ID|syntax.IDTTL|syntax.Hold|syntax.Wait|syntax.Refund|syntax.WithHeaders|syntax.NewID, 0); err != nil {
		return err
	}
	if o.Has(syntax.Refund) && o.Has(syntax.WithHeaders|syntax.NewID) {
		return errors.New("REFUND cannot be used with WITHHEADERS or NEWID")
	}
	if !o.Has(syntax.Refund) {
		c.beforeWait(&o)
	}
	body := c.s.chunk.NewCheck(args[1])
	item := body.Check.AddItem(o.Cost)
	item.Attrs = appendAttrs(item.Attrs, attrs)
	if o.Has(syntax.Refund) {
		return c.refund(body, &o)
	}
	reply := checked
	if o.Has(syntax.WithHeaders) {
		reply = checkedWithHeaders
	}
	call := c.call(reply)
	call.Op, call.Body = limiter.Check, body
	return c.decide(call, &o)
}

var checked, checkedWithHeaders = &form{appendChecked}, &form{appendCheckedWithHeaders}

// appendChecked is the reply of RL.TAKE followed by rule, reason and the flags.
func appendChecked(dst []byte, call *limiter.Call) []byte {
	return appendCheckFields(append(dst, "*10\r\n"...), call)
}

// appendCheckedWithHeaders adds the policy's headers key, so that middleware can hide what the policy hides.
func appendCheckedWithHeaders(dst []byte, call *limiter.Call) []byte {
	return redcon.AppendBulkString(appendCheckFields(append(dst, "*11\r\n"...), call), call.Body.Check.Headers.String())
}

func appendCheckFields(dst []byte, call *limiter.Call) []byte {
	k := call.Body.Check
	dst = wire.AppendInt(dst, int64(oneIf(k.Allowed)))
	dst = wire.AppendInt(appendLimitOf(dst, &k.Verdict), ceilMS(call.At))
	return appendStrings(appendPair(dst, k.Rule, k.Reason.String()), k.Flags())
}

func appendStrings(dst []byte, list []string) []byte {
	dst = redcon.AppendArray(dst, len(list))
	for _, s := range list {
		dst = redcon.AppendBulkString(dst, s)
	}
	return dst
}

func explain(c *client, dst []byte, args [][]byte) ([]byte, error) {
	attrs, rest := splitKey(args[2:])
	o := c.options()
	if o.Read(rest, syntax.Cost, 0) != nil { // its error may repeat a secret
		return nil, errors.New("use RL.EXPLAIN policy [name=value ...] [COST n], with a cost of 0 or more")
	}
	rules, err := c.srv.svc.Explain(c.user(), string(args[1]), appendAttrs(nil, attrs), o.Cost)
	dst = redcon.AppendArray(dst, len(rules))
	for _, r := range rules {
		dst = appendPair(appendPair(c.p().mapOf(dst, 9), "rule", r.Rule), "mode", r.Mode)
		dst = appendPair(appendPair(appendPair(dst, "result", r.Result), "reason", r.Reason), "key", r.Key)
		dst = appendIntPair(appendIntPair(dst, "cost", r.Cost), "retry_after_ms", r.RetryAfterMS)
		dst = redcon.AppendArray(redcon.AppendBulkString(dst, "limits"), len(r.Limits))
		for _, l := range r.Limits {
			dst = appendIntPair(appendPair(c.p().mapOf(dst, 5), "limit", l.Limit), "capacity", l.Capacity)
			dst = appendIntPair(appendIntPair(appendIntPair(dst, "remaining", l.Remaining), "held", l.Held), "reset_after_ms", l.ResetAfterMS)
		}
		dst = appendStrings(redcon.AppendBulkString(dst, "notes"), r.Notes)
	}
	return dst, err
}

func signal(c *client, args [][]byte) error {
	if _, err := policy.ParseSignal(args[2:]); err != nil {
		return err
	}
	return c.gather(typed, service.SignalCall(string(args[1]), appendAttrs(nil, args[2:])))
}
