//go:build libraries

package libraries

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// With the default sizes, libraries work on a follower at the scale of a busy application.
func TestLibrariesAtScale(t *testing.T) {
	t.Parallel()
	node := nodeWithLibraries(t)
	if _, err := os.Stat("upstash/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix e2e/libraries/upstash")
	}
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	urls := c.EnableHTTP()
	c.StartAll()
	follower := c.Others(c.Leader())[0]
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return follower.Client.Do(t.Context(), "ZUNION", 1, "ready").Err() == nil })
	var pairs []any // so that clusterKeys takes several steps
	for i := range 30_000 {
		pairs = append(pairs, fmt.Sprint("other:", i), 1)
	}
	if err := follower.Client.MSet(t.Context(), pairs...).Err(); err != nil {
		t.Fatal(err)
	}

	t.Run("bottleneck", func(t *testing.T) {
		d := framework.StartDriver(t, node, "node/libraries.mjs", framework.PortOf(follower.Addr))
		if got := d.Ask("bottleneck", "group", "1000"); got != "2000,1000" {
			t.Errorf("jobs done and keys listed: %s\n%s", got, d.Log.String())
		}
	})
	t.Run("upstash", func(t *testing.T) {
		d := framework.StartDriver(t, node, "upstash/scale.mjs", urls[follower]+"/upstash", "token", "base64")
		for _, step := range [][3]string{
			{"cold", "500", "300"},
			{"protect", "1400", `["true","denyList","true","denyList",1399]`},
			{"protect", "70000", `["true","denyList","true","denyList",69999]`},
		} {
			if got := d.Ask("scale", step[0], step[1]); got != step[2] {
				t.Errorf("%s %s: %s, want %s", step[0], step[1], got, step[2])
			}
		}
		reference := framework.StartDriver(t, node, "upstash/scale.mjs", upstashOnRedis(t), "token", "none")
		want, got := reference.Ask("scale", "analytics", "200"), d.Ask("scale", "analytics", "200")
		if got != want || !strings.HasPrefix(got, `[200,{"success":6,"blocked":4},`) {
			t.Errorf("analytics\n Redis: %s\nlimitd: %s", want, got)
		}
	})
}

// pyrate-limiter's script runs one ZADD for each unit of weight.
func TestPyrateLimiterTakesLargeWeights(t *testing.T) {
	python := testenv.Program(t, "python3-limits")
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	c.StartAll()
	follower := c.Others(c.Leader())[0]
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return follower.Client.SAdd(t.Context(), "ready", 1).Err() == nil })
	d := framework.StartDriver(t, python, "python_pyrate.py", framework.PortOf(follower.Addr))
	step := func(operation, number, want string) {
		t.Helper()
		if got := d.Ask("pyrate-limiter", operation, number); got != want {
			t.Fatalf("%s %s: result and count %s, want %s", operation, number, got, want)
		}
	}
	for i := 1; i <= 12; i++ {
		step("put", "8000", fmt.Sprint("True ", 8000*i))
	}
	step("put", "1", "False 96000")
	step("leak", "11", "88000 8000")
	step("put", "8000", "True 16000")
}
