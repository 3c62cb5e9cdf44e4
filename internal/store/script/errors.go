package script

import (
	"cmp"
	"fmt"
	"regexp"

	"limitd/internal/store/data"
)

// thrown is the panic for a Lua error, and the only one that pcall catches.
type thrown struct{ value }

// raise throws a message that begins with the present line.
func (vm *VM) raise(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if vm.line > 0 {
		text = vm.where() + ": " + text
	}
	panic(thrown{str(text)})
}

func (vm *VM) where() string {
	chunk := chunkName
	if vm.inLibrary {
		chunk = libraryChunkName
	}
	if vm.line == 0 {
		return chunk
	}
	return fmt.Sprintf("%s:%d", chunk, vm.line)
}

// maxProtected bounds the nesting of pcall.
const maxProtected = 16

// protected calls a function. It returns true and the function's results, or else nil and its error.
func (vm *VM) protected(fn value, args []value) (results []value, cause value) {
	if vm.pcalls == maxProtected {
		vm.raise("pcall is nested more than %d deep", maxProtected)
	}
	before := vm.registers
	defer func() {
		switch e := recover().(type) {
		case nil:
		case thrown:
			cause = e.value
			vm.closeUpvalues(before.top)
			vm.spend(200)
		default:
			panic(e)
		}
		vm.registers = before
	}()
	vm.pcalls++
	vm.calls = 0
	vm.line = 0
	vm.push(boolean(true))
	vm.pushAll(args)
	vm.pushAll(vm.invoke(fn, before.top+1))
	return vm.pop(before.top), value{}
}

var position = regexp.MustCompile(`^(` + chunkName + `|` + libraryChunkName + `):\d+`)

const errInternal = "ERR internal error"

// failure is the reply for the panic that has ended a script.
func (vm *VM) failure(p *Program, cause any) data.Reply {
	switch cause := cause.(type) {
	case overBudget:
		return data.Error("ERR script exceeded its budget of " + string(cause) + "; nothing was written. script: " + p.name)
	case thrown:
		where := vm.where()
		text, ok := stringField(cause.value, "err")
		if !ok {
			message := vm.display(cause.value)
			text = "ERR " + message
			where = cmp.Or(position.FindString(message), where)
		}
		if vm.registry != nil {
			return data.Error(fmt.Sprintf("ERR Error registering functions: %.1024s", text))
		}
		return data.Error(fmt.Sprintf("%.1024s script: %s, on @%s.", text, p.name, where))
	}
	// A bug in limitd fails the script. If it ended the node, a retry would end the next leader too.
	return data.Error(fmt.Sprintf("%s: %.256s script: %s, on @%s.", errInternal, fmt.Sprint(cause), p.name, vm.where()))
}
