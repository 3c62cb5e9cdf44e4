//go:build qemu

package arm

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

func TestMain(m *testing.M) { framework.Main(m) }

// emulated returns a script that runs the arm64 build. Under qemu, a node cannot map a file larger than the
// machine's memory, so the limit makes it reserve less.
func emulated(t *testing.T) string {
	bin := filepath.Join(t.TempDir(), "limitd")
	framework.MustRun(t, ".", "env", "CGO_ENABLED=0", "GOARCH=arm64", "go", "build", "-o", bin, "limitd/cmd/limitd")
	script := fmt.Sprintf("#!/bin/sh\nulimit -v 33554432\nexec %q %q \"$@\"\n", testenv.Program(t, "qemu-aarch64"), bin)
	testenv.Must(t, os.WriteFile(bin+".sh", []byte(script), 0o700))
	return bin + ".sh"
}

// tolerances has Lua expressions, and by what share their results may differ. Go can fuse a multiplication and
// an addition on arm64, which rounds once instead of twice. Only its functions that approximate may show that.
var tolerances = map[string]float64{
	"x * y + z": 0, "z - x * y": 0, "x / y - z": 0, "z % x": 0, "-z % y": 0, "math.fmod(z, x)": 0, "math.sqrt(z)": 0,
	"math.min(100, y + (z - 1e9) * (x / 1e9))": 0, "math.ceil(x * y - y)": 0, "x ^ (i % 9)": 0, "math.log10(10 ^ (i % 20))": 0,
	"math.floor(math.log(2 ^ (i % 60)) / math.log(2))": 0, "tonumber(cjson.encode(x * y))": 0, "bit.tobit(z * z * i)": 0,
	"tonumber(string.format('%d', z * z * i))": 0, "tonumber(string.format('%x', -z * z * i), 16)": 0,
	"struct.unpack('I8', struct.pack('I8', z * z * (i - 9)))": 0,

	"math.exp(-x)": 1e-15, "math.log(z)": 1e-15, "y ^ (x / 99)": 2e-15,
}

const sweep = `local results = {}
for i = 1, 500 do
	local x, y, z = i / 7, 0.1 * i + 0.3, 1e9 + i * 1234.567
	results[i] = string.format('%.17g', EXPRESSION)
end
redis.call('incr', KEYS[1])
return results`

func evaluate(t *testing.T, client framework.Client) map[string][]float64 {
	results := map[string][]float64{}
	for expression := range tolerances {
		numbers, err := client.Eval(t.Context(), strings.Replace(sweep, "EXPRESSION", expression, 1), []string{"scripts"}).Float64Slice()
		if err != nil {
			t.Fatalf("%s: %v", expression, err)
		}
		results[expression] = numbers
	}
	numbers, err := client.Eval(t.Context(), "redis.call('incr', KEYS[1]) return {2^63, -2^64, 1/0, 0/0}", []string{"scripts"}).Int64Slice()
	testenv.Must(t, err)
	for _, n := range numbers {
		results["replies beyond int64"] = append(results["replies beyond int64"], float64(n))
	}
	return results
}

func TestNodeLeadsAndFollows(t *testing.T) {
	bin := emulated(t)
	c := framework.StartPatientCluster(t, 3)
	native := c.Leader()
	client := framework.Dial(t, native.Addr)
	want := evaluate(t, client)
	arm := c.Others(native)[0]
	arm.Terminate()
	c.StartBuild(bin, arm)
	c.AwaitAllReady()

	c.MakeLeader(arm)
	for expression, got := range evaluate(t, client) {
		for i, x := range want[expression] {
			if !(math.Abs(got[i]-x) <= tolerances[expression]*math.Abs(x)) {
				t.Errorf("%s, result %d: arm64 gives %v, and this machine %v", expression, i+1, got[i], x)
				break
			}
		}
		if !slices.Equal(got, want[expression]) {
			t.Logf("%s differs", expression)
		}
	}

	traffic := framework.StartTraffic(t, 2, framework.TwoKeys, c.Nodes...)
	traffic.AwaitAdmissions("while arm64 leads")
	framework.Dial(t, arm.Addr).Backup()
	arm.Kill()
	traffic.AwaitAdmissions("after its death")
	c.StartBuild(bin, arm)
	c.AwaitAllReady()
	traffic.AwaitAdmissions("while arm64 follows")
	traffic.Check(arm)
	c.AwaitSameHash(c.Nodes...)
}
