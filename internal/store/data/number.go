package data

import (
	"math"
	"math/big"
	"strconv"
	"strings"
)

// Is reports whether an argument is the lower-case keyword, in any case.
func Is(arg []byte, keyword string) bool {
	return len(arg) == len(keyword) && strings.EqualFold(string(arg), keyword)
}

// ParseInt reads an integer as Redis does: only in its canonical form.
func ParseInt(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > 20 || b[0] == '+' || len(b) > 1 && (b[0] == '0' || b[0] == '-' && b[1] == '0') {
		return 0, false
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	return n, err == nil
}

func integerOr(b []byte, problem string) int64 {
	n, ok := ParseInt(b)
	failIf(!ok, problem)
	return n
}

func integer(b []byte) int64 { return integerOr(b, errInteger) }

// count reads the optional count of a pop.
func count(b []byte) int64 {
	n, ok := ParseInt(b)
	failIf(!ok || n < 0, "ERR value is out of range, must be positive")
	return n
}

func add(a, b int64) int64 {
	failIf(a+b < a != (b < 0), "ERR increment or decrement would overflow")
	return a + b
}

// ParseFloat reads all of s as C's strtod does. For a number that is too large, it returns
// an infinity and an error that wraps strconv.ErrRange.
//
// Floats have the range of a double, and a score of -0 is stored as 0.
func ParseFloat(s string) (float64, error) {
	if len(s) > 512 || strings.IndexByte(s, '_') >= 0 {
		return 0, strconv.ErrSyntax
	}
	x, err := strconv.ParseFloat(s, 64)
	if err != nil && strings.ContainsAny(s, "xX") {
		return strconv.ParseFloat(s+"p0", 64)
	}
	return x, err
}

// shortDecimal reads 1 to 18 digits, such as a timestamp, faster than strconv.
func shortDecimal(b []byte) (n int64, ok bool) {
	if len(b) == 0 || len(b) > 18 {
		return 0, false
	}
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = 10*n + int64(c-'0')
	}
	return n, true
}

func floatOr(b []byte, problem string) float64 {
	if n, ok := shortDecimal(b); ok {
		return float64(n)
	}
	x, err := ParseFloat(string(b))
	failIf(err != nil || math.IsNaN(x), problem)
	return x
}

// FormatFloat is C's %g with 14 or more significant digits.
func FormatFloat(x float64, digits int) string {
	switch {
	case x == math.Trunc(x) && x != 0 && math.Abs(x) < math.Pow10(min(digits, 17)):
		return strconv.FormatInt(int64(x), 10)
	case math.IsInf(x, 0) || math.IsNaN(x):
		name := strings.ToLower(strings.TrimLeft(strconv.FormatFloat(x, 'g', 1, 64), "+-"))
		if math.Signbit(x) {
			return "-" + name
		}
		return name
	}
	return strconv.FormatFloat(x, 'g', digits, 64)
}

// Redis increments floats as x86 long doubles, so that 0.1 + 0.2 is stored as 0.3.
const longDoubleBits = 64

func longDouble(b []byte, problem string) *big.Float {
	x := floatOr(b, problem)
	if x != 0 { // which also bounds the exponent
		if exact, _, err := big.ParseFloat(string(b), 10, longDoubleBits, big.ToNearestEven); err == nil {
			return exact
		}
	}
	return big.NewFloat(x).SetPrec(longDoubleBits)
}

func formatLongDouble(x *big.Float) string {
	nearest, _ := x.Float64()
	failIf(math.IsInf(nearest, 0), errInfinite)
	if s := strings.TrimSuffix(strings.TrimRight(x.Text('f', 17), "0"), "."); s != "-0" {
		return s
	}
	return "0"
}

const errInfinite = "ERR increment would produce NaN or Infinity"

func addFloats(a, b *big.Float) []byte {
	failIf(a.IsInf() || b.IsInf(), errInfinite)
	return []byte(formatLongDouble(a.Add(a, b)))
}

// span turns inclusive indexes, which count from the end if negative, into a range of n entries.
func span(start, stop int64, n int) (from, to int) {
	if start < 0 {
		start = max(0, start+int64(n))
	}
	if stop < 0 {
		stop += int64(n)
	}
	if stop = min(stop, int64(n)-1); start > stop {
		return 0, 0
	}
	return int(start), int(stop) + 1
}
