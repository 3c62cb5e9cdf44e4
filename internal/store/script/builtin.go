package script

import (
	"math"
	"slices"
	"strings"
)

// builtin is a function of a library.
type builtin func(call) []value

// call is what a builtin gets. Its methods check and convert the arguments, which count from 1.
type call struct {
	*VM
	args []value
}

// arg is nil if the argument is missing.
func (c call) arg(i int) value { return nth(c.args, i-1) }

func (c call) argError(i int, problem string) {
	c.raise("bad argument #%d to %s (%s)", i, c.builtin.name, problem)
}

func (c call) typeError(i int, expected ...kind) {
	var names []string
	for _, k := range expected {
		names = append(names, k.String())
	}
	c.argError(i, strings.Join(names, " or ")+" expected, got "+c.arg(i).kind.String())
}

// anyArg accepts nil, but not a missing argument.
func (c call) anyArg(i int) value {
	if i > len(c.args) {
		c.argError(i, "value expected")
	}
	return c.args[i-1]
}

func (c call) argOfKind(i int, kinds ...kind) value {
	if !slices.Contains(kinds, c.arg(i).kind) {
		c.typeError(i, kinds...)
	}
	return c.arg(i)
}

func (c call) tableArg(i int) *table { return c.argOfKind(i, kindTable).table() }

func (c call) numberArg(i int) float64 {
	x, ok := c.toNumber(c.arg(i))
	if !ok {
		c.typeError(i, kindNumber)
	}
	return x
}

// intArg clamps to 32 bits, so that sums and products of indexes cannot overflow.
func (c call) intArg(i int) int {
	return int(max(math.MinInt32, min(truncate(c.numberArg(i)), math.MaxInt32)))
}

func (c call) optionalInt(i, otherwise int) int {
	if c.arg(i).isNil() {
		return otherwise
	}
	return c.intArg(i)
}

// stringArg assumes that the builtin goes through the string.
func (c call) stringArg(i int) string {
	s, ok := c.arg(i).toString()
	if !ok {
		c.typeError(i, kindString)
	}
	c.scan(len(s))
	return s
}

// builder builds a string within the budget.
type builder struct {
	vm *VM
	b  strings.Builder
}

func (b *builder) add(s string) {
	b.vm.spend(1)
	b.vm.allocString(len(s), b.b.Len()+len(s))
	b.b.WriteString(s)
}

func (b *builder) value() value { return str(b.b.String()) }
