package check

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"limitd/jepsen/check/model"
	"limitd/jepsen/history"
)

// op is an operation: a client's command and its outcome.
type op struct {
	invoke  *history.Event
	done    *history.Event // nil if the run ended first
	outcome history.Type   // Info if done is nil
	lost    bool           // it is asynchronous, and its reply is an early answer that was lost

	// The command; see parseCommand.
	verb     verb
	keys     []key // distinct
	parts    []part
	throttle model.Call // the arguments of CL.THROTTLE
	peek     bool       // RL.PEEK, or the option PEEK
	token    string     // of its ID, encoded as in the traces; empty without an ID

	// The reply, if the outcome is ok; see parseReply.
	reply     []int64        // its integers, with arrays flattened
	listed    []model.Listed // the records of RL.LIST, with Left in milliseconds
	malformed string         // what is wrong with its shape, or empty
}

// start returns the harness time at which the command was sent.
func (o *op) start() int64 { return o.invoke.Time }

// end returns the harness time of the completion. An operation in doubt never ends, because it can
// still take effect after its error.
func (o *op) end() int64 {
	if o.done == nil || o.outcome == history.Info {
		return math.MaxInt64
	}
	return o.done.Time
}

func (o *op) String() string {
	s := fmt.Sprintf("%s at %s", strings.Join(o.invoke.Cmd, " "), o.invoke.Node)
	switch {
	case o.done == nil:
		return s + ", never answered"
	case o.outcome == history.OK:
		return fmt.Sprintf("%s, answered %v", s, o.done.Reply)
	}
	return fmt.Sprintf("%s, %s: %s", s, o.outcome, o.done.Error)
}

// keyName returns the first key for display, or "" if there is none.
func (o *op) keyName() string {
	if len(o.keys) == 0 {
		return ""
	}
	return o.keys[0].String()
}

func (o *op) namespace() uint8 { return uint8(o.invoke.NS) }
func (o *op) id() model.ID     { return model.ID{NS: o.namespace(), Token: o.token} }
func (o *op) isRefund() bool   { return len(o.parts) == 1 && o.parts[0].cost < 0 }
func (o *op) isFlush() bool    { return o.verb == verbFlush || o.verb == verbFlushAll }

// tagged reports whether the operation has a tag, without which it cannot be found in the traces.
func (o *op) tagged() bool { return o.invoke.Tag != 0 }

// usesExpressions reports whether the command gives its limits as expressions, such as log:5/1s.
func (o *op) usesExpressions() bool { return o.verb == verbTake || o.verb == verbTakeAll }

// flushes reports whether the command empties a namespace.
func (o *op) flushes(ns uint8) bool {
	if o.verb == verbFlush {
		return o.namespace() == ns
	}
	return o.verb == verbFlushAll
}

// asksFor reports whether the command has exactly these records, limits and costs.
func (o *op) asksFor(parts []part) bool {
	return slices.EqualFunc(o.parts, parts, func(a, b part) bool {
		return a.record == b.record && a.limit == b.limit && a.cost == b.cost
	})
}

// hasLimitReply reports whether the command names limits, and got a well-formed reply that allows
// or denies it.
func (o *op) hasLimitReply() bool {
	if o.outcome != history.OK || o.malformed != "" {
		return false
	}
	return len(o.parts) > 0 && len(o.reply) > 0
}

// allowed reports whether the operation has a reply that allows it.
func (o *op) allowed() bool {
	if !o.hasLimitReply() {
		return false
	}
	if o.verb == verbThrottle {
		return o.reply[throttleLimited] != 1
	}
	return o.reply[takeAllowed] == 1
}

// admitted reports whether the client was told that it has been charged.
func (o *op) admitted() bool { return o.allowed() && !o.peek && hasCost(o.parts) }

// isWrite reports whether the operation is an admission or frees capacity. If its outcome is ok,
// an entry must record it.
func (o *op) isWrite() bool {
	if o.malformed != "" {
		return false // the reply acknowledges nothing
	}
	return o.admitted() || o.isRefund() || o.verb == verbReset || o.isFlush()
}

// readOps pairs the history's invocations with their completions, and collects the faults.
func (e *evidence) readOps(events []history.Event) error {
	open := map[int][]*op{} // by client process
	for i := range events {
		event := &events[i]
		client := event.Process
		switch {
		case client == history.Nemesis:
			e.faults = append(e.faults, event)
		case event.Type == history.Invoke:
			o, err := e.addOp(event)
			if err != nil {
				return err
			}
			open[client] = append(open[client], o)
		default:
			j := slices.IndexFunc(open[client], func(o *op) bool { return o.invoke.Tag == event.Tag })
			if j < 0 {
				return fmt.Errorf("history: event %d completes no operation of process %d", event.Index, client)
			}
			open[client][j].complete(event)
			open[client] = slices.Delete(open[client], j, j+1)
		}
	}
	return nil
}

// addOp adds the operation of an invocation. It is in doubt until it is completed.
func (e *evidence) addOp(invoke *history.Event) (*op, error) {
	for _, tag := range invoke.After {
		if e.opByTag[tag] == nil {
			return nil, fmt.Errorf("history: event %d waits for the tag %d, which no earlier operation has", invoke.Index, tag)
		}
	}
	o := &op{invoke: invoke, outcome: history.Info}
	o.parseCommand()
	e.ops = append(e.ops, o)
	if o.tagged() {
		if e.opByTag[invoke.Tag] != nil {
			return nil, fmt.Errorf("history: event %d has the tag %d of another operation", invoke.Index, invoke.Tag)
		}
		e.opByTag[invoke.Tag] = o
	}
	return o, nil
}

func (o *op) complete(done *history.Event) {
	o.done = done
	o.outcome = done.Type
	if o.outcome == history.OK {
		o.parseReply()
	}
}
