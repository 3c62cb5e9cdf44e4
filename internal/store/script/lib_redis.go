package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"

	"limitd/internal/store/data"
)

var redisLibrary = library{
	"call":         func(vm *VM, L *lua.LState) int { return results(L, vm.command(L, raisesError)) },
	"pcall":        func(vm *VM, L *lua.LState) int { return results(L, vm.command(L, returnsError)) },
	"status_reply": func(vm *VM, L *lua.LState) int { return results(L, vm.wrap(L, "ok", stringArg(L, 1))) },
	"error_reply": func(vm *VM, L *lua.LState) int {
		text := strings.TrimPrefix(stringArg(L, 1), "-")
		if vm.alloc(len(text)); !strings.Contains(text, " ") {
			text = "ERR " + text
		}
		return results(L, vm.wrap(L, "err", text))
	},
	"sha1hex": func(vm *VM, L *lua.LState) int {
		text := stringArg(L, 1)
		vm.spend(16 + len(text)/16)
		return results(L, lua.LString(SHA([]byte(text))))
	},
	"replicate_commands": func(_ *VM, L *lua.LState) int { return results(L, lua.LTrue) }, // effects always are
	"set_repl":           only(3, "limitd replicates every write: only redis.REPL_ALL is supported"),
	"setresp":            only(2, "scripts on limitd see only RESP2 replies"),
	"log":                func(*VM, *lua.LState) int { return 0 }, // a script must not be able to flood the log
}

// only makes a setter that accepts nothing but the default.
func only(value float64, problem string) func(*VM, *lua.LState) int {
	return func(_ *VM, L *lua.LState) int {
		if x, _ := toNumber(L, 1); x != value {
			raise(L, "%s", problem)
		}
		return 0
	}
}

// replyUse is what a script does with the reply of a command.
type replyUse uint8

const (
	returnsError replyUse = iota // redis.pcall
	raisesError                  // redis.call
	onlyRaises                   // redis.call as a statement
)

// command runs the command that is on the stack, and charges it together with its reply.
func (vm *VM) command(L *lua.LState, use replyUse) (value lua.LValue) {
	reply, steps := vm.callHost(L)
	failed, c := reply.Type == data.ReplyError, cost{steps: steps}
	if failed || use != onlyRaises {
		value = vm.fromReply(L, &reply, &c)
	}
	vm.spendCommand(c)
	if failed && use != returnsError {
		vm.throw(L, value)
	}
	return value
}

func (vm *VM) callHost(L *lua.LState) (reply data.Reply, steps int) {
	if vm.commands++; vm.commands > MaxCommands {
		vm.stop("%d commands", MaxCommands)
	}
	if L.GetTop() == 0 {
		return data.Error("ERR Please specify at least one argument for this redis lib call"), 0
	}
	if vm.args, vm.text = vm.args[:0], vm.text[:0]; cap(vm.text) > MaxString {
		vm.args, vm.text = nil, nil
	}
	for i := 1; i <= L.GetTop(); i++ {
		from := len(vm.text)
		switch v := L.Get(i).(type) {
		case lua.LString:
			vm.alloc(len(v))
			vm.text = append(vm.text, v...)
		case lua.LNumber:
			vm.text = append(vm.text, data.FormatFloat(float64(v), 17)...)
		default:
			return data.Error("ERR Lua redis lib command arguments must be strings or integers"), 0
		}
		vm.args = append(vm.args, vm.text[from:len(vm.text):len(vm.text)])
	}
	reply, steps = vm.host.Call(vm.args)
	return reply, steps + 4*len(vm.args)
}

func (vm *VM) wrap(L *lua.LState, name, text string) *lua.LTable {
	vm.alloc(tableBytes)
	t := L.CreateTable(0, 1)
	t.RawSetString(name, lua.LString(text))
	return t
}

// fromReply converts a reply, and adds the cost of that to c.
func (vm *VM) fromReply(L *lua.LState, r *data.Reply, c *cost) lua.LValue {
	c.memory += elementBytes + len(r.Text)
	vm.noteScan(len(r.Text))
	switch r.Type {
	case data.ReplyNull, data.ReplyNullArray:
		return lua.LFalse
	case data.ReplyInt:
		return lua.LNumber(r.Int)
	case data.ReplyBulk, data.ReplyDouble:
		return lua.LString(r.Text)
	case data.ReplyStatus:
		return vm.wrap(L, "ok", r.Text)
	case data.ReplyError:
		return vm.wrap(L, "err", r.Text)
	}
	if len(r.Items) > MaxArray {
		vm.stop("%d elements in a table", MaxArray)
	}
	c.steps += 4 * len(r.Items)
	t := L.CreateTable(len(r.Items), 0)
	for i := range r.Items {
		t.Append(vm.fromReply(L, &r.Items[i], c))
	}
	return t
}

func (vm *VM) toReply(L *lua.LState, v lua.LValue, depth int) (r data.Reply) {
	if depth > data.MaxDepth {
		raise(L, "the reply is nested more than %d deep", data.MaxDepth)
	}
	switch v := v.(type) {
	case lua.LString:
		r = data.Bulk(string(v))
	case lua.LNumber:
		r = data.Int(truncate(float64(v)))
	case lua.LBool:
		if v {
			r = data.Int(1)
		}
	case *lua.LTable:
		r = vm.tableReply(L, v, depth+1)
	}
	vm.alloc(128 + len(r.Text))
	return r
}

func (vm *VM) tableReply(L *lua.LState, t *lua.LTable, depth int) data.Reply {
	if text, ok := field(t, "err"); ok {
		return data.Error(text)
	}
	if text, ok := field(t, "ok"); ok {
		return data.Status(text)
	}
	if x, ok := t.RawGetString("double").(lua.LNumber); ok {
		return data.Reply{Type: data.ReplyDouble, Text: data.FormatFloat(float64(x), 17)}
	}
	items := make([]data.Reply, 0, min(8, t.Len()))
	if m, ok := t.RawGetString("map").(*lua.LTable); ok {
		for key, v := vm.next(m, lua.LNil); key != lua.LNil; key, v = vm.next(m, key) {
			items = append(items, vm.toReply(L, key, depth), vm.toReply(L, v, depth))
		}
		return data.Reply{Type: data.ReplyMap, Items: items}
	}
	for i := 1; t.RawGetInt(i) != lua.LNil; i++ {
		items = append(items, vm.toReply(L, t.RawGetInt(i), depth))
	}
	return data.Array(items...)
}
