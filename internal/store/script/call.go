package script

import "slices"

// Calls and the stack.
//
// A caller pushes the arguments. They become the first local variables of a Lua function, whose other
// variables follow them. Results are a slice that is valid until the next push or call.

const (
	stackSize = 1 << 16 // values
	maxCalls  = 200     // nested in one another, inside each pcall
)

// function is a builtin, or a Lua function with the variables that it has captured.
type function struct {
	name    string
	builtin builtin

	proto    *prototype
	upvalues []*upvalue
}

// prototype is the compiled form of a Lua function.
type prototype struct {
	body     statement
	params   int
	variadic bool

	// size is the room that a call takes on the stack: a slot for each variable, and one for each
	// level of nesting in its code. The latter stay empty, and make stackSize bound Go's stack too.
	size int
}

// upvalue is a variable that a function has captured. It is open while its block runs, and points
// into the stack. When the block ends, it is closed, and points to its own copy.
type upvalue struct {
	at     *value
	slot   int
	closed value
}

// frame is the call of the Lua function that is running.
type frame struct {
	fn      *function
	base    int // the slot of its first variable
	varargs int // the slot of its first extra argument; they end at base
}

func (vm *VM) local(slot int) *value { return &vm.stack[vm.base+slot] }

// reserve makes the slots below end usable.
func (vm *VM) reserve(end int) {
	if end > stackSize {
		vm.raise("stack overflow")
	}
	vm.reserved = max(vm.reserved, end)
}

func (vm *VM) push(v value) {
	if vm.top >= vm.reserved {
		vm.reserve(vm.top + 1)
	}
	vm.stack[vm.top] = v
	vm.top++
}

// pushAll pushes values, which may themselves be on the stack.
func (vm *VM) pushAll(values []value) {
	vm.scan(valueBytes * len(values))
	vm.reserve(vm.top + len(values))
	vm.top += copy(vm.stack[vm.top:], values)
}

// pop removes the values from a slot on. They are valid until the next push or call.
func (vm *VM) pop(from int) []value {
	values := vm.stack[from:vm.top:vm.top]
	vm.top = from
	return values
}

// result returns one value from a function.
func (vm *VM) result(v value) []value {
	vm.few[0] = v
	return vm.few[:1]
}

// results returns several values from a function.
func (vm *VM) results(values ...value) []value { return append(vm.few[:0], values...) }

// nth is values[i], or nil if there are too few.
func nth(values []value, i int) value {
	if i < len(values) {
		return values[i]
	}
	return value{}
}

// invoke calls callee with the values from the slot args on, and pops them.
func (vm *VM) invoke(callee value, args int) (results []value) {
	vm.calls++
	if vm.calls > maxCalls {
		vm.raise("stack overflow")
	}
	for {
		vm.spend(1)
		fn := callee.function()
		if fn == nil {
			fn = vm.callHandler(callee, args)
		}
		if fn.builtin != nil {
			vm.builtin = fn
			results = fn.builtin(call{vm, vm.stack[args:vm.top]})
			break
		}
		end := vm.enter(fn, args)
		if end == flowReturn {
			results = vm.returned
		}
		if end != flowTailCall {
			break
		}
		callee = vm.tailCallee
		vm.top = args
		vm.pushAll(vm.returned)
	}
	vm.calls--
	vm.top = args
	return results
}

// callHandler returns the __call of a value that is not a function, and makes the value its first argument.
func (vm *VM) callHandler(callee value, args int) *function {
	fn := vm.metamethod(callee, "__call").function()
	if fn == nil {
		vm.raise("attempt to call a %s value", callee.kind)
	}
	rest := vm.pop(args)
	vm.top++
	vm.pushAll(rest)
	vm.stack[args] = callee
	return fn
}

// enter runs the body of a Lua function.
func (vm *VM) enter(fn *function, args int) flow {
	caller, p := vm.frame, fn.proto
	given := min(vm.top-args, p.params)
	vm.frame = frame{fn: fn, base: args, varargs: args + given}
	if p.variadic {
		vm.base = vm.top
		vm.pushAll(vm.stack[args : args+given])
	}
	vm.reserve(vm.base + p.size)
	vm.top = vm.base + p.size
	clear(vm.stack[vm.base+given : vm.base+p.params])
	end := p.body(vm)
	vm.frame = caller
	return end
}

// callBack calls a function for one result, from a builtin or an operator.
func (vm *VM) callBack(fn value, args ...value) value {
	line, builtin, from := vm.line, vm.builtin, vm.top
	vm.pushAll(args)
	results := vm.invoke(fn, from)
	vm.line = line
	vm.builtin = builtin
	return nth(results, 0)
}

// capture returns the upvalue of a slot. All functions that capture a variable share one.
func (vm *VM) capture(slot int) *upvalue {
	i := len(vm.open)
	for ; i > 0 && vm.open[i-1].slot >= slot; i-- {
		if vm.open[i-1].slot == slot {
			return vm.open[i-1]
		}
	}
	u := &vm.heap.upvalues.take(1)[0]
	u.at = &vm.stack[slot]
	u.slot = slot
	vm.open = slices.Insert(vm.open, i, u)
	return u
}

// closeUpvalues ends the variables from a slot on.
func (vm *VM) closeUpvalues(from int) {
	for n := len(vm.open); n > 0 && vm.open[n-1].slot >= from; n-- {
		u := vm.open[n-1]
		u.closed = *u.at
		u.at = &u.closed
		vm.open[n-1] = nil
		vm.open = vm.open[:n-1]
	}
}
