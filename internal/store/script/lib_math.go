package script

import (
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
)

func mathLibrary() library {
	lib := library{
		"fmod": binary(math.Mod), "mod": binary(math.Mod), "pow": binary(math.Pow), "atan2": binary(math.Atan2),
		"ldexp":  binary(func(x, e float64) float64 { return math.Ldexp(x, int(int32(truncate(e)))) }),
		"min":    extreme(-1),
		"max":    extreme(1),
		"random": random,
		"randomseed": func(c call) []value {
			c.random.Seed(uint64(truncate(c.numberArg(1))), 0)
			return nil
		},
		"modf": func(c call) []value {
			whole, fraction := math.Modf(c.numberArg(1))
			return c.results(number(whole), number(fraction))
		},
		"frexp": func(c call) []value {
			fraction, exponent := math.Frexp(c.numberArg(1))
			return c.results(number(fraction), number(exponent))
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

func unary(fn func(float64) float64) builtin {
	return func(c call) []value { return c.result(number(fn(c.numberArg(1)))) }
}

func binary(fn func(a, b float64) float64) builtin {
	return func(c call) []value { return c.result(number(fn(c.numberArg(1), c.numberArg(2)))) }
}

func extreme(sign float64) builtin {
	return func(c call) []value {
		best := c.numberArg(1)
		for i := 2; i <= len(c.args); i++ {
			if x := c.numberArg(i); sign*x > sign*best {
				best = x
			}
		}
		return c.result(number(best))
	}
}

func random(c call) []value {
	r, low := rand.New(&c.random), 1
	if len(c.args) == 0 {
		return c.result(number(r.Float64()))
	}
	if len(c.args) > 1 {
		low = c.intArg(1)
	}
	high := c.intArg(len(c.args))
	if low > high {
		c.argError(len(c.args), "interval is empty")
	}
	return c.result(number(low + r.IntN(high-low+1)))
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
	"tohex": func(c call) []value {
		format, digits := "%08x", c.optionalInt(2, 8)
		if digits < 0 {
			format, digits = "%08X", -digits
		}
		return c.result(str(fmt.Sprintf(format, toBits(c.numberArg(1)))[8-min(8, digits):]))
	},
}

func toBits(x float64) uint32 { return uint32(truncate(math.RoundToEven(x))) }

func bitwise(fn func(a, b uint32) uint32) builtin {
	return func(c call) []value {
		x := toBits(c.numberArg(1))
		for i := 2; i <= len(c.args); i++ {
			x = fn(x, toBits(c.numberArg(i)))
		}
		return c.result(number(int32(x)))
	}
}
