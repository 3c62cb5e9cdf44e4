package script

import (
	"fmt"
	"strconv"
	"strings"
)

// maxResults bounds unpack and string.byte, as Lua's C stack does.
const maxResults = 8000

var baseLibrary = library{
	"assert": assert, "error": raiseValue, "pcall": pcall, "xpcall": xpcall, "select": choose, "unpack": unpack,
	"tonumber": tonumber, "tostring": tostring, "getmetatable": getmetatable, "setmetatable": setmetatable,
	"collectgarbage": collectgarbage,
	"type":           func(c call) []value { return c.result(str(c.anyArg(1).kind.String())) },
	"pairs":          func(c call) []value { return c.results(nextEntry.value(), c.tableArg(1).value(), value{}) },
	"ipairs":         func(c call) []value { return c.results(nextElement.value(), c.tableArg(1).value(), number(0)) },
	"rawget":         func(c call) []value { return c.result(c.rawGet(c.tableArg(1), c.anyArg(2))) },
	"rawset": func(c call) []value {
		c.rawSet(c.tableArg(1), c.anyArg(2), c.anyArg(3))
		return c.args[:1]
	},
	"rawequal": func(c call) []value {
		c.scan(int(c.arg(1).length))
		return c.result(boolean(c.anyArg(1).same(c.anyArg(2))))
	},
}

// nextElement is the iterator of ipairs.
var nextElement = &function{name: "ipairs", builtin: func(c call) []value {
	key := number(c.intArg(2) + 1)
	if v := c.tableArg(1).get(key); !v.isNil() {
		return c.results(key, v)
	}
	return nil
}}

// nextEntry is next, the iterator of pairs.
var nextEntry = &function{name: "next", builtin: func(c call) []value {
	if key, v := c.next(c.tableArg(1), c.arg(2)); !key.isNil() {
		return c.results(key, v)
	}
	return c.result(value{})
}}

func assert(c call) []value {
	if !c.anyArg(1).isTrue() {
		message := "assertion failed!"
		if !c.arg(2).isNil() {
			message = c.stringArg(2)
		}
		c.raise("%.1024s", message)
	}
	return c.args
}

func raiseValue(c call) []value {
	if text, ok := c.arg(1).toString(); ok && c.optionalInt(2, 1) > 0 && c.line > 0 {
		c.raise("%.1024s", text)
	}
	panic(thrown{c.arg(1)})
}

func pcall(c call) []value {
	fn := c.anyArg(1)
	results, cause := c.protected(fn, c.args[1:])
	if results != nil {
		return results
	}
	if text, ok := stringField(cause, "err"); ok { // as in Redis
		cause = str(text)
	}
	return c.results(boolean(false), cause)
}

// maxHandlerCalls bounds how often xpcall calls its handler. As in Lua, the handler also gets its own errors.
const maxHandlerCalls = 16

func xpcall(c call) []value {
	handler := c.anyArg(2)
	results, cause := c.protected(c.arg(1), nil)
	if results != nil {
		return results
	}
	for i := 0; i < maxHandlerCalls && handler.kind == kindFunction; i++ {
		results, cause = c.protected(handler, []value{cause})
		if results != nil {
			return c.results(boolean(false), nth(results, 1))
		}
	}
	return c.results(boolean(false), str("error in error handling"))
}

// collectgarbage frees nothing, because the budget counts all that a run has allocated.
func collectgarbage(c call) []value {
	option := "collect"
	if !c.arg(1).isNil() {
		option = c.stringArg(1)
	}
	c.optionalInt(2, 0)
	switch option {
	case "collect", "stop", "restart":
		return c.result(number(0))
	case "count": // in KiB, and never 0 in Lua
		return c.result(number(1 + float64(c.memory)/1024))
	case "step":
		return c.result(boolean(true))
	case "setpause", "setstepmul": // the previous setting, which is always Lua's default
		return c.result(number(200))
	}
	c.argError(1, fmt.Sprintf("invalid option '%.64s'", option))
	return nil
}

func choose(c call) []value {
	if c.arg(1).str() == "#" {
		return c.result(number(len(c.args) - 1))
	}
	i := c.intArg(1)
	if i < 0 {
		i += len(c.args)
	}
	if i < 1 {
		c.argError(1, "index out of range")
	}
	return c.args[min(i, len(c.args)):]
}

func unpack(c call) []value {
	t := c.tableArg(1)
	first, last := c.optionalInt(2, 1), c.optionalInt(3, t.length())
	if last-first >= maxResults {
		c.raise("too many results to unpack")
	}
	from := c.top
	for i := first; i <= last; i++ {
		c.spend(1)
		c.push(t.get(number(i)))
	}
	return c.pop(from)
}

func tonumber(c call) []value {
	c.anyArg(1)
	x, ok := c.toNumber(c.arg(1))
	if base := c.optionalInt(2, 10); base < 2 || base > 36 {
		c.argError(2, "base out of range")
	} else if base != 10 {
		text := strings.TrimSpace(c.stringArg(1))
		if base == 16 {
			text = strings.TrimPrefix(strings.TrimPrefix(text, "0x"), "0X")
		}
		n, err := strconv.ParseUint(text, base, 64)
		x, ok = float64(n), err == nil || n > 0 // too large a number saturates
	}
	if !ok {
		return c.result(value{})
	}
	return c.result(number(x))
}

func tostring(c call) []value {
	if fn := c.metamethod(c.anyArg(1), "__tostring"); !fn.isNil() {
		return c.result(c.callBack(fn, c.arg(1)))
	}
	return c.result(str(c.display(c.arg(1))))
}

func getmetatable(c call) []value {
	meta := c.metatable(c.anyArg(1))
	if meta == nil {
		return c.result(value{})
	}
	if shown := meta.get(str("__metatable")); !shown.isNil() {
		return c.result(shown)
	}
	return c.result(meta.value())
}

func setmetatable(c call) []value {
	t, meta := c.tableArg(1), c.argOfKind(2, kindNil, kindTable)
	if t.readOnly {
		c.raise(errReadOnly)
	}
	if !c.metamethod(t.value(), "__metatable").isNil() {
		c.raise("cannot change a protected metatable")
	}
	t.meta = meta.table()
	return c.args[:1]
}
