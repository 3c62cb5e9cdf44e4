package script

import "github.com/yuin/gopher-lua/ast"

// Lists of expressions, and the calls and table constructors that contain them.

// multiple is a compiled expression with any number of values: a call, or "...".
type multiple func(*VM) []value

// multiple compiles the last expression of a list, or returns nil if that has exactly one value.
func (c *compiler) multiple(e ast.Expr) multiple {
	c.enter()
	defer c.leave()
	if e, ok := e.(*ast.FuncCallExpr); ok && !e.AdjustRet {
		site := c.callSite(e)
		return func(vm *VM) []value { return vm.invoke(site.prepare(vm)) }
	}
	if e, ok := e.(*ast.Comma3Expr); ok && !e.AdjustRet {
		return c.varargs(e)
	}
	return nil
}

func (c *compiler) varargs(e *ast.Comma3Expr) multiple {
	if !c.fn.variadic {
		refuse(e, "cannot use '...' outside a vararg function")
	}
	c.fn.usesDots = true
	return func(vm *VM) []value { return vm.stack[vm.varargs:vm.base] }
}

type list struct {
	singles []expression
	rest    multiple // may be nil
}

func (c *compiler) list(exprs []ast.Expr) *list {
	l := &list{}
	for i, e := range exprs {
		if i == len(exprs)-1 {
			l.rest = c.multiple(e)
		}
		if l.rest == nil {
			l.singles = append(l.singles, c.expression(e))
		}
	}
	return l
}

// push pushes the values, and returns the slot of the first.
func (l *list) push(vm *VM) int {
	from := vm.top
	for _, e := range l.singles {
		vm.push(e(vm))
	}
	if l.rest != nil {
		vm.pushAll(l.rest(vm))
	}
	return from
}

// callSite is head(args), or head:method(args).
type callSite struct {
	head   expression
	method string
	args   *list
	line   int
}

func (c *compiler) callSite(e *ast.FuncCallExpr) *callSite {
	head := e.Func
	if head == nil {
		head = e.Receiver
		c.names[e.Method] = true
	}
	return &callSite{c.expression(head), e.Method, c.list(e.Args), e.Line()}
}

// prepare pushes the arguments, and returns what [VM.invoke] takes.
func (s *callSite) prepare(vm *VM) (callee value, args int) {
	args = vm.top
	callee = s.head(vm)
	if s.method != "" {
		vm.push(callee)
		callee = vm.index(callee, str(s.method), s.line)
	}
	s.args.push(vm)
	vm.line = s.line
	return callee, args
}

// constructor is {a, b, key = c}.
type constructor struct {
	entries []entry
	rest    multiple // may be nil
	keyed   int      // entries
	line    int
}

type entry struct {
	key   expression // nil for the next element
	value expression
}

func (c *compiler) constructor(e *ast.TableExpr) expression {
	k := &constructor{line: e.Line()}
	for i, f := range e.Fields {
		var key expression
		if f.Key != nil {
			key = c.expression(f.Key)
			k.keyed++
		} else if i == len(e.Fields)-1 {
			k.rest = c.multiple(f.Value)
		}
		if k.rest == nil {
			k.entries = append(k.entries, entry{key, c.expression(f.Value)})
		}
	}
	return k.build
}

// elementsAtOnce is how many elements Lua collects before it stores them. That decides which value
// stays in {"a", [1] = "b"}.
const elementsAtOnce = 50

func (k *constructor) build(vm *VM) value {
	elements := len(k.entries) - k.keyed
	vm.alloc(max(tableBytes, 2*valueBytes*k.keyed) + elementBytes*elements)
	room := elements
	if k.rest != nil {
		room++ // most calls have one result
	}
	t := vm.newTable(room, k.keyed)
	from, stored := vm.top, 0
	store := func(values []value) {
		for _, v := range values {
			stored++
			t.setElement(stored, v)
		}
	}
	for _, e := range k.entries {
		if vm.top-from == elementsAtOnce {
			store(vm.pop(from))
		}
		if e.key == nil {
			vm.push(e.value(vm))
			continue
		}
		key, v := e.key(vm), e.value(vm)
		if key.kind == kindString { // its memory is charged above
			vm.spend(1)
			vm.scan(int(key.length))
			t.set(key, v)
		} else {
			vm.assign(t.value(), key, v, k.line)
		}
	}
	store(vm.pop(from))
	if k.rest != nil {
		values := k.rest(vm)
		vm.alloc(elementBytes * len(values))
		store(values)
	}
	return t.value()
}
