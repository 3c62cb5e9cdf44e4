package wire

import (
	"math"
	"testing"

	"github.com/tidwall/redcon"
	"pgregory.net/rapid"
)

func TestIntegersAreRedcons(t *testing.T) {
	check := func(t interface{ Fatalf(string, ...any) }, n int64) {
		want := string(redcon.AppendInt([]byte("before "), n))
		for _, room := range []int{0, 1, 30} { // with and without room behind what there is
			dst := append(make([]byte, 0, 7+room), "before "...)
			if got := string(AppendInt(dst, n)); got != want {
				t.Fatalf("%d: %q, want %q", n, got, want)
			}
		}
	}
	for n := int64(1); n > 0 && n <= math.MaxInt64/10; n *= 10 {
		for _, near := range []int64{n - 1, n, n + 1, -n, 1 - n} {
			check(t, near)
		}
	}
	check(t, math.MaxInt64)
	check(t, math.MinInt64)
	rapid.Check(t, func(t *rapid.T) { check(t, rapid.Int64().Draw(t, "n")) })
}

func BenchmarkAppendInt(b *testing.B) {
	for name, f := range map[string]func([]byte, int64) []byte{"own": AppendInt, "redcon": redcon.AppendInt} {
		b.Run(name, func(b *testing.B) {
			buf := make([]byte, 0, 100)
			for i := int64(0); b.Loop(); i++ {
				buf = f(f(f(buf[:0], 16), 5390+i&7), 86390+i&7)
			}
		})
	}
}
