package check

import (
	"slices"

	"limitd/jepsen/check/model"
	"limitd/trace"
)

// parsedCall is a call from a trace, with its limits parsed. Its methods say what the call does if
// its round takes effect.
type parsedCall struct {
	call  *trace.Call
	parts []part // of a take or a takeall
}

// part is one limit of a call or an operation.
type part struct {
	record model.Record
	limit  model.Limit
	cost   int64 // negative for a refund

	// The limit's own answer, whatever the other parts say. An operation's parts lack it.
	allowed bool
	retry   int64 // the wait of a denial, or model.Never
}

// parseCall leaves out a limit that the model cannot parse. checkWitness reports such a call.
func parseCall(c *trace.Call) parsedCall {
	var parts []part
	switch c.Op {
	case "take":
		limit, err := model.LimitOf(c)
		if err != nil {
			break
		}
		record := key{c.NS, c.Key}.record(limit.Identity)
		parts = []part{{record: record, limit: limit, cost: c.Cost, allowed: c.Allowed, retry: c.Retry}}
	case "takeall":
		for _, p := range c.Parts {
			limit, err := model.ParseLimit(p.Limit)
			if err != nil {
				continue
			}
			record := key{c.NS, p.Key}.record(limit.Identity)
			parts = append(parts, part{record: record, limit: limit, cost: p.Cost, allowed: p.Allowed, retry: p.Retry})
		}
	}
	return parsedCall{call: c, parts: parts}
}

// hasCost reports whether any of the parts asks for units.
func hasCost(parts []part) bool {
	return slices.ContainsFunc(parts, func(p part) bool { return p.cost > 0 })
}

// namesLimits reports whether a call is a charge, a peek or a refund.
func namesLimits(c *trace.Call) bool { return c.Op == "take" || c.Op == "takeall" }

func (c *parsedCall) isRefund() bool { return c.call.Op == "take" && c.call.Cost < 0 }
func (c *parsedCall) isReset() bool  { return c.call.Op == "reset" }
func (c *parsedCall) isFlush() bool  { return c.call.Op == "flush" || c.call.Op == "flushall" }

// flushes reports whether the call empties a namespace.
func (c *parsedCall) flushes(ns uint8) bool {
	if c.call.Op == "flush" {
		return c.call.NS == ns
	}
	return c.call.Op == "flushall"
}

// frees reports whether the call frees capacity. It counts even if there was nothing to free.
func (c *parsedCall) frees() bool { return c.isRefund() || c.isReset() || c.isFlush() }

// charges reports whether the call is an admission that uses up units. A peek or a repeat can be
// allowed, but uses none.
func (c *parsedCall) charges() bool {
	if c.call.Peek || c.call.Repeated {
		return false
	}
	return c.call.Allowed && hasCost(c.parts)
}

// writes reports whether the call frees or charges, and was not answered with an error.
func (c *parsedCall) writes() bool {
	if c.call.Status != "ok" {
		return false
	}
	return c.frees() || c.charges()
}

// alreadyPaid reports whether an earlier call with the same ID has paid for part i. That happens
// when RL.TAKEALL is retried after some of its limits were refunded: only those are charged again.
func (c *parsedCall) alreadyPaid(i int) bool { return c.call.Paid&(1<<i) != 0 }

// chargedParts returns the parts that the call charges.
func (c *parsedCall) chargedParts() (charged []part) {
	if !c.writes() {
		return nil
	}
	for i, p := range c.parts {
		if p.cost > 0 && !c.alreadyPaid(i) {
			charged = append(charged, p)
		}
	}
	return charged
}

// id returns the call's ID. Its token is empty if there is none.
func (c *parsedCall) id() model.ID { return model.ID{NS: c.call.NS, Token: c.call.ID} }

func (c *parsedCall) firstKey() key { return key{c.call.NS, c.call.Key} }

// keys returns the distinct keys that the call names. A flush names none.
func (c *parsedCall) keys() []key {
	if c.isFlush() {
		return nil
	}
	keys := []key{c.firstKey()}
	for _, name := range c.call.More {
		keys = appendUnique(keys, key{c.call.NS, name})
	}
	for _, p := range c.call.Parts {
		keys = appendUnique(keys, key{c.call.NS, p.Key})
	}
	return keys
}
