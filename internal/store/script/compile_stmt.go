package script

import (
	"slices"

	"github.com/yuin/gopher-lua/ast"
)

// statement is a compiled statement or block.
type statement func(*VM) flow

// flow says how a statement has ended.
type flow uint8

const (
	flowNext flow = iota
	flowBreak
	flowReturn
	flowTailCall
)

// afterLoop is how a loop ends if its body has ended with f.
func (f flow) afterLoop() flow {
	if f == flowBreak {
		return flowNext
	}
	return f
}

// nodesPerStep nodes of an expression take about the time of a step.
const nodesPerStep = 16

// weigh compiles a statement. A long one also counts the work of its expressions when it runs.
func (c *compiler) weigh(compile func() statement) statement {
	outer := c.nodes
	c.nodes = 0
	run := compile()
	work := c.nodes / nodesPerStep
	c.nodes = outer
	if work == 0 {
		return run
	}
	return func(vm *VM) flow {
		vm.exert(work)
		return run(vm)
	}
}

// block compiles statements in a scope of their own.
func (c *compiler) block(stmts []ast.Stmt) statement {
	first := len(c.fn.locals)
	return c.endScope(first, c.statements(stmts))
}

func (c *compiler) statements(stmts []ast.Stmt) statement {
	c.enter()
	defer c.leave()
	list := make([]statement, len(stmts))
	for i, s := range stmts {
		list[i] = c.weigh(func() statement { return c.statement(s) })
	}
	return func(vm *VM) flow {
		for _, run := range list {
			vm.spend(1)
			if end := run(vm); end != flowNext {
				return end
			}
		}
		return flowNext
	}
}

func (c *compiler) statement(s ast.Stmt) statement {
	switch s := s.(type) {
	case *ast.LocalAssignStmt:
		return c.declaration(s)
	case *ast.AssignStmt:
		return c.assignment(s.Lhs, s.Rhs, s.Line())
	case *ast.FuncDefStmt:
		return c.functionStatement(s)
	case *ast.FuncCallStmt:
		return c.callStatement(s.Expr.(*ast.FuncCallExpr))
	case *ast.ReturnStmt:
		return c.returnStatement(s.Exprs)
	case *ast.DoBlockStmt:
		return c.block(s.Stmts)
	case *ast.IfStmt:
		return c.ifStatement(s)
	case *ast.WhileStmt:
		return loop(c.weigh(func() statement { return c.whilePass(s) }))
	case *ast.RepeatStmt:
		return loop(c.weigh(func() statement { return c.repeatPass(s) }))
	case *ast.NumberForStmt:
		return c.numericFor(s)
	case *ast.GenericForStmt:
		return c.genericFor(s)
	case *ast.BreakStmt:
		if c.fn.loops == 0 {
			refuse(s, "no loop to break")
		}
		return func(*VM) flow { return flowBreak }
	}
	refuse(s, "Lua 5.1 has no goto")
	return nil
}

func (c *compiler) declaration(s *ast.LocalAssignStmt) statement {
	if s.LastLine() != 0 { // only "local function f" has one, and f can call itself
		slot := c.declare(s, s.Names...)
		return setLocal(slot, c.expression(s.Exprs[0]))
	}
	if len(s.Names) == 1 && len(s.Exprs) == 1 {
		e := c.expression(s.Exprs[0])
		return setLocal(c.declare(s, s.Names...), e)
	}
	values := c.list(s.Exprs)
	first, n := c.declare(s, s.Names...), len(s.Names)
	return func(vm *VM) flow {
		vm.setLocals(first, n, vm.pop(values.push(vm)))
		return flowNext
	}
}

func setLocal(slot int, e expression) statement {
	return func(vm *VM) flow {
		v := e(vm)
		*vm.local(slot) = v
		return flowNext
	}
}

// setLocals assigns to n variables in consecutive slots.
func (vm *VM) setLocals(first, n int, values []value) {
	for i := range n {
		*vm.local(first + i) = nth(values, i)
	}
}

// target is the left side of an assignment. For a variable, object and key give nil.
type target struct {
	object, key expression
	store       func(vm *VM, object, key, v value)
}

func (c *compiler) target(e ast.Expr, line int) target {
	if e, ok := e.(*ast.AttrGetExpr); ok {
		store := func(vm *VM, object, key, v value) { vm.assign(object, key, v, line) }
		return target{c.expression(e.Object), c.expression(e.Key), store}
	}
	c.nodes++
	t := target{object: constant(value{}), key: constant(value{})}
	switch variable := c.lookup(e.(*ast.IdentExpr).Value); {
	case variable == nil:
		t.store = func(vm *VM, _, _, _ value) {
			vm.line = line
			vm.raise(errReadOnly)
		}
	case variable.owner == c.fn:
		slot := variable.slot
		t.store = func(vm *VM, _, _, v value) { *vm.local(slot) = v }
	default:
		i := c.fn.upvalue(variable)
		t.store = func(vm *VM, _, _, v value) { *vm.fn.upvalues[i].at = v }
	}
	return t
}

// assignment evaluates all targets and values first, and then assigns from right to left.
func (c *compiler) assignment(left, right []ast.Expr, line int) statement {
	if len(left) == 1 && len(right) == 1 {
		return c.singleAssignment(left[0], right[0], line)
	}
	targets := make([]target, len(left))
	for i, e := range left {
		targets[i] = c.target(e, line)
	}
	list := c.list(right)
	return func(vm *VM) flow {
		places := vm.top
		for _, t := range targets {
			vm.push(t.object(vm))
			vm.push(t.key(vm))
		}
		from := list.push(vm)
		values := vm.stack[from:vm.top]
		for i, t := range slices.Backward(targets) {
			t.store(vm, vm.stack[places+2*i], vm.stack[places+2*i+1], nth(values, i))
		}
		vm.top = places
		return flowNext
	}
}

func (c *compiler) singleAssignment(left, right ast.Expr, line int) statement {
	e := c.expression(right)
	if slot, ok := c.localSlot(left); ok {
		return setLocal(slot, e)
	}
	t := c.target(left, line)
	return func(vm *VM) flow {
		t.store(vm, t.object(vm), t.key(vm), e(vm))
		return flowNext
	}
}

func (c *compiler) functionStatement(s *ast.FuncDefStmt) statement {
	name := s.Name.Func
	if name == nil { // function object:method()
		name = &ast.AttrGetExpr{Object: s.Name.Receiver, Key: &ast.StringExpr{Value: s.Name.Method}}
		s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
	}
	return c.singleAssignment(name, s.Func, s.Line())
}

func (c *compiler) callStatement(e *ast.FuncCallExpr) statement {
	site := c.callSite(e)
	return func(vm *VM) flow {
		callee, args := site.prepare(vm)
		if callee.function() == redisCall {
			callee = redisCallWithoutReply.value()
		}
		vm.invoke(callee, args)
		return flowNext
	}
}

func (c *compiler) returnStatement(exprs []ast.Expr) statement {
	if len(exprs) == 1 {
		if e, ok := exprs[0].(*ast.FuncCallExpr); ok && !e.AdjustRet {
			return c.tailCall(e)
		}
	}
	values := c.list(exprs)
	return func(vm *VM) flow {
		vm.returned = vm.pop(values.push(vm))
		return flowReturn
	}
}

// tailCall leaves the call to [VM.invoke], which makes it in place of the present one.
func (c *compiler) tailCall(e *ast.FuncCallExpr) statement {
	site := c.callSite(e)
	return func(vm *VM) flow {
		callee, args := site.prepare(vm)
		vm.tailCallee = callee
		vm.returned = vm.pop(args)
		return flowTailCall
	}
}

func (c *compiler) ifStatement(s *ast.IfStmt) statement {
	condition, then, otherwise := c.expression(s.Condition), c.block(s.Then), c.block(s.Else)
	return func(vm *VM) flow {
		if condition(vm).isTrue() {
			return then(vm)
		}
		return otherwise(vm)
	}
}

// loopBody compiles statements that may break. The caller ends their scope.
func (c *compiler) loopBody(stmts []ast.Stmt) statement {
	c.fn.loops++
	body := c.statements(stmts)
	c.fn.loops--
	return body
}

// loop repeats a pass until it breaks or returns.
func loop(pass statement) statement {
	return func(vm *VM) flow {
		for {
			vm.spend(1)
			if end := pass(vm); end != flowNext {
				return end.afterLoop()
			}
		}
	}
}

func (c *compiler) whilePass(s *ast.WhileStmt) statement {
	first := len(c.fn.locals)
	condition := c.expression(s.Condition)
	body := c.endScope(first, c.loopBody(s.Stmts))
	return func(vm *VM) flow {
		if !condition(vm).isTrue() {
			return flowBreak
		}
		return body(vm)
	}
}

// repeatPass compiles the condition in the scope of the body.
func (c *compiler) repeatPass(s *ast.RepeatStmt) statement {
	first := len(c.fn.locals)
	body := c.loopBody(s.Stmts)
	done := c.expression(s.Condition)
	return c.endScope(first, func(vm *VM) flow {
		end := body(vm)
		if end == flowNext && done(vm).isTrue() {
			return flowBreak
		}
		return end
	})
}

func (c *compiler) numericFor(s *ast.NumberForStmt) statement {
	from, to, by := c.expression(s.Init), c.expression(s.Limit), constant(number(1))
	if s.Step != nil {
		by = c.expression(s.Step)
	}
	slot, line := c.declare(s, s.Name), s.Line()
	body := c.endScope(slot, c.loopBody(s.Stmts))
	return func(vm *VM) flow {
		start, limit, step := vm.loopBound(from(vm), line), vm.loopBound(to(vm), line), vm.loopBound(by(vm), line)
		// Lua subtracts the step and adds it again, which can round.
		for i := start - step + step; (step > 0 && i <= limit) || (step <= 0 && i >= limit); i += step {
			vm.spend(1)
			*vm.local(slot) = number(i)
			if end := body(vm); end != flowNext {
				return end.afterLoop()
			}
		}
		return flowNext
	}
}

func (vm *VM) loopBound(v value, line int) float64 {
	x, ok := vm.toNumber(v)
	if !ok {
		vm.line = line
		vm.raise("'for' initial value, limit and step must be numbers")
	}
	return x
}

func (c *compiler) genericFor(s *ast.GenericForStmt) statement {
	list := c.list(s.Exprs)
	first, n, line := c.declare(s, s.Names...), len(s.Names), s.Line()
	body := c.endScope(first, c.loopBody(s.Stmts))
	return func(vm *VM) flow {
		values := vm.pop(list.push(vm))
		iterator, state, control := nth(values, 0), nth(values, 1), nth(values, 2)
		for {
			vm.line = line
			vm.push(state)
			vm.push(control)
			vm.setLocals(first, n, vm.invoke(iterator, vm.top-2))
			control = *vm.local(first)
			if control.isNil() {
				return flowNext
			}
			if end := body(vm); end != flowNext {
				return end.afterLoop()
			}
		}
	}
}
