package script

import (
	"fmt"

	"github.com/yuin/gopher-lua/ast"
)

// expression is a compiled expression with one value.
type expression func(*VM) value

func constant(v value) expression { return func(*VM) value { return v } }

func (c *compiler) expression(e ast.Expr) expression {
	c.enter()
	defer c.leave()
	if v, ok := c.constantOf(e); ok {
		return constant(v)
	}
	line := e.Line()
	switch e := e.(type) {
	case *ast.IdentExpr:
		return c.variable(e.Value, line)
	case *ast.AttrGetExpr:
		object, key := c.operands(e.Object, e.Key)
		return func(vm *VM) value { return vm.index(object(vm), key(vm), line) }
	case *ast.FuncCallExpr:
		site := c.callSite(e)
		return func(vm *VM) value { return nth(vm.invoke(site.prepare(vm)), 0) }
	case *ast.Comma3Expr:
		all := c.varargs(e)
		return func(vm *VM) value { return nth(all(vm), 0) }
	case *ast.FunctionExpr:
		return c.function(e)
	case *ast.TableExpr:
		return c.constructor(e)
	case *ast.ArithmeticOpExpr:
		return c.arithmetic(e)
	case *ast.RelationalOpExpr:
		return c.comparison(e)
	case *ast.LogicalOpExpr:
		return c.logical(e)
	case *ast.StringConcatOpExpr:
		return c.concatenation(e)
	case *ast.UnaryNotOpExpr:
		operand := c.expression(e.Expr)
		return func(vm *VM) value { return boolean(!operand(vm).isTrue()) }
	case *ast.UnaryLenOpExpr:
		operand := c.expression(e.Expr)
		return func(vm *VM) value { return vm.length(operand(vm), line) }
	case *ast.UnaryMinusOpExpr:
		operand := c.expression(e.Expr)
		return func(vm *VM) value {
			v := operand(vm)
			return vm.arithmetic(negation, v, v, line)
		}
	}
	panic(fmt.Sprintf("unexpected %T", e))
}

// constantOf returns the value of a literal, of a shared global, or of a library's field such as redis.call.
func (c *compiler) constantOf(e ast.Expr) (v value, ok bool) {
	switch e := e.(type) {
	case *ast.NilExpr:
		return value{}, true
	case *ast.TrueExpr:
		v = boolean(true)
	case *ast.FalseExpr:
		v = boolean(false)
	case *ast.StringExpr:
		c.names[e.Value] = true
		v = str(e.Value)
	case *ast.NumberExpr:
		x, ok := parseNumber(e.Value)
		if !ok {
			refuse(e, "malformed number near '%s'", e.Value)
		}
		c.names[x] = true
		v = number(x)
	case *ast.IdentExpr:
		v = c.sharedGlobal(e)
	case *ast.AttrGetExpr:
		lib := c.sharedGlobal(e.Object).table()
		if name, ok := e.Key.(*ast.StringExpr); ok && lib != nil {
			v = lib.get(str(name.Value))
		}
	}
	return v, !v.isNil()
}

// sharedGlobal is nil unless e names one of sharedGlobals.
func (c *compiler) sharedGlobal(e ast.Expr) value {
	name, ok := e.(*ast.IdentExpr)
	if !ok || c.lookup(name.Value) != nil {
		return value{}
	}
	return sharedGlobals.get(str(name.Value))
}

func (c *compiler) variable(name string, line int) expression {
	v := c.lookup(name)
	if v == nil {
		return global(name, line)
	}
	if v.owner == c.fn {
		slot := v.slot
		return func(vm *VM) value { return *vm.local(slot) }
	}
	i := c.fn.upvalue(v)
	return func(vm *VM) value { return *vm.fn.upvalues[i].at }
}

// operands compiles the sides of an operator, which must call the second right after the first.
// Lua reads a local variable on the left last, so n + f() sees what f has assigned to n.
func (c *compiler) operands(lhs, rhs ast.Expr) (first, second expression) {
	left, right := c.expression(lhs), c.expression(rhs)
	switch rhs.(type) {
	case ast.ConstExpr, *ast.IdentExpr: // these assign nothing
		return left, right
	}
	slot, isLocal := c.localSlot(lhs)
	if !isLocal {
		return left, right
	}
	first = func(vm *VM) value {
		vm.operand = right(vm)
		return *vm.local(slot)
	}
	return first, func(vm *VM) value { return vm.operand }
}

func (c *compiler) arithmetic(e *ast.ArithmeticOpExpr) expression {
	left, right := c.operands(e.Lhs, e.Rhs)
	op, line := operators[e.Operator], e.Line()
	return func(vm *VM) value {
		a, b := left(vm), right(vm)
		if a.kind == kindNumber && b.kind == kindNumber {
			// Adding 0 turns -0 into 0, as 0.5.0 did with variables. INCRBY would refuse "-0" for cost * -1.
			return number(op.apply(a.number, b.number) + 0)
		}
		return vm.arithmetic(op, a, b, line)
	}
}

func (c *compiler) comparison(e *ast.RelationalOpExpr) expression {
	left, right := c.operands(e.Lhs, e.Rhs)
	line := e.Line()
	switch e.Operator {
	case "==":
		return func(vm *VM) value { return boolean(vm.equal(left(vm), right(vm), line)) }
	case "~=":
		return func(vm *VM) value { return boolean(!vm.equal(left(vm), right(vm), line)) }
	case "<":
		return func(vm *VM) value { return boolean(vm.less(left(vm), right(vm), line)) }
	case "<=":
		return func(vm *VM) value { return boolean(vm.lessOrEqual(left(vm), right(vm), line)) }
	case ">":
		return func(vm *VM) value {
			a := left(vm)
			return boolean(vm.less(right(vm), a, line))
		}
	default: // >=
		return func(vm *VM) value {
			a := left(vm)
			return boolean(vm.lessOrEqual(right(vm), a, line))
		}
	}
}

func (c *compiler) logical(e *ast.LogicalOpExpr) expression {
	left, right := c.expression(e.Lhs), c.expression(e.Rhs)
	decisive := e.Operator == "or"
	return func(vm *VM) value {
		if v := left(vm); v.isTrue() == decisive {
			return v
		}
		return right(vm)
	}
}

// concatenation compiles a whole chain, so that a .. b .. c makes one string.
func (c *compiler) concatenation(e *ast.StringConcatOpExpr) expression {
	var parts list
	line := e.Line()
	for {
		parts.singles = append(parts.singles, c.expression(e.Lhs))
		rest, more := e.Rhs.(*ast.StringConcatOpExpr)
		if !more {
			break
		}
		e = rest
	}
	parts.singles = append(parts.singles, c.expression(e.Rhs))
	return func(vm *VM) value {
		from := parts.push(vm)
		v := vm.concat(vm.stack[from:vm.top], line)
		vm.top = from
		return v
	}
}
