package script

import (
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"

	lua "github.com/yuin/gopher-lua"
)

func mathLibrary() library {
	lib := library{
		"fmod": binary(math.Mod), "mod": binary(math.Mod), "pow": binary(math.Pow), "atan2": binary(math.Atan2),
		"ldexp":  binary(func(x, e float64) float64 { return math.Ldexp(x, int(int32(truncate(e)))) }),
		"min":    extreme(-1),
		"max":    extreme(1),
		"random": random,
		"randomseed": func(vm *VM, L *lua.LState) int {
			vm.random.Seed(uint64(truncate(numberArg(L, 1))), 0)
			return 0
		},
		"modf": func(_ *VM, L *lua.LState) int {
			whole, fraction := math.Modf(numberArg(L, 1))
			return results(L, lua.LNumber(whole), lua.LNumber(fraction))
		},
		"frexp": func(_ *VM, L *lua.LState) int {
			fraction, exponent := math.Frexp(numberArg(L, 1))
			return results(L, lua.LNumber(fraction), lua.LNumber(exponent))
		},
	}
	for name, fn := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt, "exp": math.Exp, "log": math.Log, "log10": log10,
		"sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos, "atan": math.Atan,
		"sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh,
		"deg": func(x float64) float64 { return x / (math.Pi / 180) }, "rad": func(x float64) float64 { return x * (math.Pi / 180) },
	} {
		lib[name] = unary(fn)
	}
	return lib
}

// log10 is exact for powers of ten, as C's is.
func log10(x float64) float64 {
	y := math.Log10(x)
	if whole := math.Round(y); math.Pow(10, whole) == x {
		return whole
	}
	return y
}

func unary(fn func(float64) float64) func(*VM, *lua.LState) int {
	return func(_ *VM, L *lua.LState) int { return results(L, lua.LNumber(fn(numberArg(L, 1)))) }
}

func binary(fn func(a, b float64) float64) func(*VM, *lua.LState) int {
	return func(_ *VM, L *lua.LState) int { return results(L, lua.LNumber(fn(numberArg(L, 1), numberArg(L, 2)))) }
}

func extreme(sign float64) func(*VM, *lua.LState) int {
	return func(_ *VM, L *lua.LState) int {
		best := numberArg(L, 1)
		for i := 2; i <= L.GetTop(); i++ {
			if x := numberArg(L, i); sign*x > sign*best {
				best = x
			}
		}
		return results(L, lua.LNumber(best))
	}
}

func random(vm *VM, L *lua.LState) int {
	r, low := rand.New(&vm.random), 1
	if L.GetTop() == 0 {
		return results(L, lua.LNumber(r.Float64()))
	}
	if L.GetTop() > 1 {
		low = intArg(L, 1)
	}
	high := intArg(L, L.GetTop())
	if low > high {
		L.ArgError(L.GetTop(), "interval is empty")
	}
	return results(L, lua.LNumber(low+r.IntN(high-low+1)))
}

// bitLibrary is LuaBitOp, on 32-bit integers.
var bitLibrary = library{
	"band":    bitwise(func(a, b uint32) uint32 { return a & b }),
	"bor":     bitwise(func(a, b uint32) uint32 { return a | b }),
	"bxor":    bitwise(func(a, b uint32) uint32 { return a ^ b }),
	"lshift":  bitwise(func(a, b uint32) uint32 { return a << (b & 31) }),
	"rshift":  bitwise(func(a, b uint32) uint32 { return a >> (b & 31) }),
	"arshift": bitwise(func(a, b uint32) uint32 { return uint32(int32(a) >> (b & 31)) }),
	"rol":     bitwise(func(a, b uint32) uint32 { return bits.RotateLeft32(a, int(b&31)) }),
	"ror":     bitwise(func(a, b uint32) uint32 { return bits.RotateLeft32(a, -int(b&31)) }),
	"tobit":   unary(func(x float64) float64 { return float64(int32(toBits(x))) }),
	"bnot":    unary(func(x float64) float64 { return float64(int32(^toBits(x))) }),
	"bswap":   unary(func(x float64) float64 { return float64(int32(bits.ReverseBytes32(toBits(x)))) }),
	"tohex": func(_ *VM, L *lua.LState) int {
		format, digits := "%08x", optionalInt(L, 2, 8)
		if digits < 0 {
			format, digits = "%08X", -digits
		}
		return results(L, lua.LString(fmt.Sprintf(format, toBits(numberArg(L, 1)))[8-min(8, digits):]))
	},
}

func toBits(x float64) uint32 { return uint32(truncate(math.RoundToEven(x))) }

func bitwise(fn func(a, b uint32) uint32) func(*VM, *lua.LState) int {
	return func(_ *VM, L *lua.LState) int {
		x := toBits(numberArg(L, 1))
		for i := 2; i <= L.GetTop(); i++ {
			x = fn(x, toBits(numberArg(L, i)))
		}
		return results(L, lua.LNumber(int32(x)))
	}
}
