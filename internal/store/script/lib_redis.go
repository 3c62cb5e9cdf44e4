package script

import (
	"strings"

	"limitd/internal/store/data"
)

var (
	redisCall = &function{name: "call", builtin: func(c call) []value { return c.result(c.command(c.args, raisesError)) }}

	// redisCallWithoutReply replaces redisCall in a statement, where a large reply would be converted for nothing.
	redisCallWithoutReply = &function{name: "call", builtin: func(c call) []value { return c.result(c.command(c.args, onlyRaises)) }}
)

var redisLibrary = library{
	"pcall":        func(c call) []value { return c.result(c.command(c.args, returnsError)) },
	"status_reply": func(c call) []value { return c.result(c.wrap("ok", c.stringArg(1))) },
	"error_reply": func(c call) []value {
		text := strings.TrimPrefix(c.stringArg(1), "-")
		if c.alloc(len(text)); !strings.Contains(text, " ") {
			text = "ERR " + text
		}
		return c.result(c.wrap("err", text))
	},
	"sha1hex": func(c call) []value {
		text := c.stringArg(1)
		c.spend(16 + len(text)/16)
		return c.result(str(SHA([]byte(text))))
	},
	"replicate_commands": func(c call) []value { return c.result(boolean(true)) }, // effects always are
	"set_repl":           only(3, "limitd replicates every write: only redis.REPL_ALL is supported"),
	"setresp":            only(2, "scripts on limitd see only RESP2 replies"),
	"log":                func(call) []value { return nil }, // a script must not be able to flood the log
}

// only makes a setter that accepts nothing but the default.
func only(allowed float64, problem string) builtin {
	return func(c call) []value {
		if x, _ := c.toNumber(c.arg(1)); x != allowed {
			c.raise("%s", problem)
		}
		return nil
	}
}

// replyUse is what a script does with the reply of a command.
type replyUse uint8

const (
	returnsError replyUse = iota // redis.pcall
	raisesError                  // redis.call
	onlyRaises                   // redis.call as a statement
)

// command runs a command, and charges it together with its reply.
func (vm *VM) command(args []value, use replyUse) (v value) {
	reply, steps := vm.callHost(args)
	failed, c := reply.Type == data.ReplyError, cost{steps: steps}
	if failed || use != onlyRaises {
		v = vm.fromReply(&reply, &c)
	}
	vm.spendCommand(c)
	if failed && use != returnsError {
		panic(thrown{v})
	}
	return v
}

func (vm *VM) callHost(args []value) (reply data.Reply, steps int) {
	if vm.commands++; vm.commands > MaxCommands {
		vm.stop("%d commands", MaxCommands)
	}
	if len(args) == 0 {
		return data.Error("ERR Please specify at least one argument for this redis lib call"), 0
	}
	vm.words = vm.words[:0]
	vm.text = vm.text[:0]
	if cap(vm.text) > MaxString {
		vm.words, vm.text = nil, nil
	}
	for _, v := range args {
		from := len(vm.text)
		switch v.kind {
		case kindString:
			vm.alloc(int(v.length))
			vm.text = append(vm.text, v.str()...)
		case kindNumber:
			vm.text = appendNumber(vm.text, v.number, 17)
		default:
			return data.Error("ERR Lua redis lib command arguments must be strings or integers"), 0
		}
		vm.words = append(vm.words, vm.text[from:len(vm.text):len(vm.text)])
	}
	reply, steps = vm.host.Call(vm.words)
	return reply, steps + 4*len(vm.words)
}

func (vm *VM) wrap(name, text string) value {
	vm.alloc(tableBytes)
	t := vm.newTable(0, 1)
	t.set(str(name), str(text))
	return t.value()
}

// fromReply converts a reply, and adds the cost of that to c.
func (vm *VM) fromReply(r *data.Reply, c *cost) value {
	c.memory += elementBytes + len(r.Text)
	switch r.Type {
	case data.ReplyNull, data.ReplyNullArray:
		return boolean(false)
	case data.ReplyInt:
		return number(r.Int)
	case data.ReplyBulk, data.ReplyDouble:
		return str(r.Text)
	case data.ReplyStatus:
		return vm.wrap("ok", r.Text)
	case data.ReplyError:
		return vm.wrap("err", r.Text)
	}
	if len(r.Items) > MaxArray {
		vm.stop("%d elements in a table", MaxArray)
	}
	c.steps += 4 * len(r.Items)
	t := vm.newTable(len(r.Items), 0)
	for i := range r.Items {
		t.elements = append(t.elements, vm.fromReply(&r.Items[i], c))
	}
	return t.value()
}

// replyItemBytes is charged for each item of a script's reply, besides its text.
const replyItemBytes = 128

func (vm *VM) toReply(v value, depth int) (r data.Reply) {
	if depth > data.MaxDepth {
		vm.raise("the reply is nested more than %d deep", data.MaxDepth)
	}
	switch v.kind {
	case kindString:
		r = data.Bulk(v.str())
	case kindNumber:
		r = data.Int(truncate(v.number))
	case kindTrue:
		r = data.Int(1)
	case kindTable:
		r = vm.tableReply(v.table(), depth+1)
	}
	vm.alloc(len(r.Text))
	return r
}

func (vm *VM) tableReply(t *table, depth int) data.Reply {
	if text, ok := stringField(t.value(), "err"); ok {
		return data.Error(text)
	}
	if text, ok := stringField(t.value(), "ok"); ok {
		return data.Status(text)
	}
	if x := t.get(str("double")); x.kind == kindNumber {
		return data.Reply{Type: data.ReplyDouble, Text: data.FormatFloat(x.number, 17)}
	}
	if m := t.get(str("map")).table(); m != nil {
		items := []data.Reply{}
		for key, v := vm.next(m, value{}); !key.isNil(); key, v = vm.next(m, key) {
			vm.alloc(2 * replyItemBytes)
			items = append(items, vm.toReply(key, depth), vm.toReply(v, depth))
		}
		return data.Reply{Type: data.ReplyMap, Items: items}
	}
	n := len(t.elements)
	for length := t.length(); n < length && !t.element(n+1).isNil(); {
		n++
	}
	vm.alloc(n * replyItemBytes)
	items := make([]data.Reply, n)
	for i := range items {
		items[i] = vm.toReply(t.element(i+1), depth)
	}
	return data.Array(items...)
}
