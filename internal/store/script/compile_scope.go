package script

import (
	"fmt"
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// Bounds on a script, which keep its compilation short and Go's stack small.
const (
	maxNesting  = 200
	maxNames    = 2000   // distinct names and literals
	maxLocals   = 200    // of a function at one time, as in Lua
	maxUpvalues = 50_000 // upvalues of all functions together
)

// compiler compiles a script in one pass. It refuses a script with a panic.
type compiler struct {
	fn       *scope
	visible  map[string]*variable
	names    map[any]bool
	upvalues int // of the functions so far
	depth    int // of nesting
	nodes    int // in the statement that is being compiled, without its inner statements
}

// scope is a function that is being compiled.
type scope struct {
	outer    *scope
	variadic bool
	usesDots bool        // it has the expression "..."
	locals   []*variable // that are alive, by slot
	slots    int         // the most that were alive
	deepest  int         // nesting
	loops    int         // around the present statement

	captures []captured // by the number of the upvalue
	upvalues map[*variable]int
}

type variable struct {
	name     string
	owner    *scope
	slot     int
	used     bool
	captured bool
	shadows  *variable
}

// captured says where the enclosing function has a variable: in a slot, or among its own upvalues.
type captured struct {
	isLocal bool
	index   int
}

func refuse(at ast.PositionHolder, format string, args ...any) {
	panic(fmt.Sprintf("%s:%d: %s", chunkName, at.Line(), fmt.Sprintf(format, args...)))
}

// enter begins a level of nesting, and leave ends it.
func (c *compiler) enter() {
	c.depth++
	c.nodes++
	c.fn.deepest = max(c.fn.deepest, c.depth)
	if c.depth > maxNesting || len(c.names) > maxNames {
		panic(fmt.Sprintf("a script has at most %d levels of nesting and %d distinct names and literals", maxNesting, maxNames))
	}
}

func (c *compiler) leave() { c.depth-- }

// declare makes local variables in consecutive slots, and returns the first slot.
func (c *compiler) declare(at ast.PositionHolder, names ...string) int {
	first := len(c.fn.locals)
	if first+len(names) > maxLocals {
		refuse(at, "a function has at most %d local variables", maxLocals)
	}
	for i, name := range names {
		v := &variable{name: name, owner: c.fn, slot: first + i, shadows: c.visible[name]}
		c.visible[name] = v
		c.fn.locals = append(c.fn.locals, v)
	}
	c.nodes += len(names)
	c.fn.slots = max(c.fn.slots, len(c.fn.locals))
	return first
}

// endScope ends the variables from a slot on, whose scope is body. If a function has captured one,
// the returned statement closes it after body, so that each pass of a loop has its own.
func (c *compiler) endScope(first int, body statement) statement {
	anyCaptured := false
	for _, v := range slices.Backward(c.fn.locals[first:]) {
		c.visible[v.name] = v.shadows
		anyCaptured = anyCaptured || v.captured
	}
	c.fn.locals = c.fn.locals[:first]
	if !anyCaptured {
		return body
	}
	return func(vm *VM) flow {
		end := body(vm)
		vm.closeUpvalues(vm.base + first)
		return end
	}
}

// lookup returns the variable of a name, or nil if it is a global.
func (c *compiler) lookup(name string) *variable {
	c.names[name] = true
	v := c.visible[name]
	if v != nil {
		v.used = true
	}
	return v
}

// localSlot reports whether e is a variable of the present function.
func (c *compiler) localSlot(e ast.Expr) (slot int, ok bool) {
	name, ok := e.(*ast.IdentExpr)
	if !ok {
		return 0, false
	}
	v := c.lookup(name.Value)
	if v == nil || v.owner != c.fn {
		return 0, false
	}
	return v.slot, true
}

// upvalue returns the number under which s captures a variable of a function around it.
func (s *scope) upvalue(v *variable) int {
	if i, ok := s.upvalues[v]; ok {
		return i
	}
	v.captured = true
	from := captured{isLocal: true, index: v.slot}
	if v.owner != s.outer {
		from = captured{index: s.outer.upvalue(v)}
	}
	s.upvalues[v] = len(s.captures)
	s.captures = append(s.captures, from)
	return len(s.captures) - 1
}

func (c *compiler) prototype(e *ast.FunctionExpr) (*prototype, []captured) {
	s := &scope{outer: c.fn, variadic: e.ParList.HasVargs, upvalues: map[*variable]int{}}
	c.fn = s
	c.declare(e, e.ParList.Names...)
	body := c.endScope(0, c.functionBody(e))
	c.fn = s.outer
	nesting := s.deepest - c.depth
	return &prototype{body: body, params: len(e.ParList.Names), variadic: s.variadic, size: s.slots + nesting}, s.captures
}

// functionBody gives each variadic function but the script itself the variable arg, as Lua 5.1 does.
// It is a table of the extra arguments with their number in n, or nil if the function uses "...".
func (c *compiler) functionBody(e *ast.FunctionExpr) statement {
	if !c.fn.variadic || c.fn.outer == nil {
		return c.statements(e.Stmts)
	}
	slot := c.declare(e, "arg")
	body := c.statements(e.Stmts)
	if !c.fn.locals[slot].used {
		return body
	}
	if c.fn.usesDots {
		return func(vm *VM) flow {
			*vm.local(slot) = value{}
			return body(vm)
		}
	}
	return func(vm *VM) flow {
		extra := vm.stack[vm.varargs:vm.base]
		vm.alloc(tableBytes + elementBytes*len(extra))
		t := vm.newTable(len(extra), 1)
		for i, v := range extra {
			t.setElement(i+1, v)
		}
		t.set(str("n"), number(len(extra)))
		*vm.local(slot) = t.value()
		return body(vm)
	}
}

// What a function is charged, in bytes.
const (
	functionBytes = 56
	captureBytes  = 8
)

func (c *compiler) function(e *ast.FunctionExpr) expression {
	proto, captures := c.prototype(e)
	c.upvalues += len(captures)
	if c.upvalues > maxUpvalues {
		refuse(e, "a script has at most %d upvalues", maxUpvalues)
	}
	c.nodes += nodesPerStep * len(captures)
	return func(vm *VM) value {
		vm.alloc(functionBytes + captureBytes*len(captures))
		fn := &vm.heap.functions.take(1)[0]
		fn.proto = proto
		fn.upvalues = vm.heap.captures.take(len(captures))
		for i, from := range captures {
			if from.isLocal {
				fn.upvalues[i] = vm.capture(vm.base + from.index)
			} else {
				fn.upvalues[i] = vm.fn.upvalues[from.index]
			}
		}
		return fn.value()
	}
}
