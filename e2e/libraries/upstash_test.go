//go:build libraries

package libraries

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testenv"
)

// Unmodified @upstash/ratelimit answers on a follower as its scripts do on Redis, across a
// window boundary and a leader kill.
func TestLibrariesUpstash(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("upstash/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix e2e/libraries/upstash")
	}
	start := func(url, encoding string) *framework.Driver {
		return framework.StartDriver(t, testenv.Program(t, "node"), "upstash/ratelimit.mjs", url, "token", encoding)
	}
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	urls := c.EnableHTTP()
	c.StartAll()
	follower := c.Others(c.Leader())[0]
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return follower.Client.Incr(t.Context(), "ready").Err() == nil })
	for batch := range 4 { // resetUsedTokens scans all keys
		var pairs []any
		for i := range 500 {
			pairs = append(pairs, fmt.Sprint("other:", batch, ":", i), 1)
		}
		if err := follower.Client.MSet(t.Context(), pairs...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	reference, driver := start(upstashOnRedis(t), "none"), start(urls[follower]+"/upstash", "base64")

	// A step is an operation and the first word of its answer. Alternatives are for each algorithm.
	run := func(key, steps string) {
		for n, name := range driver.Names() {
			for i, step := range strings.Fields(steps) {
				operation, results, _ := strings.Cut(step, "=")
				each := strings.Split(results, "|")
				want, got := reference.Ask(name, operation, key), driver.Ask(name, operation, key)
				if first, _, _ := strings.Cut(got, " "); got != want || first != each[n%len(each)] {
					t.Errorf("%s, %s step %d, %s: %q on Redis, %q on limitd", name, key, i, step, want, got)
				}
			}
		}
	}
	run("bob", "burst=3")
	run("ann", "peek=3 hit=allow,2 peek=2 hit=allow,1 hit=allow,0 hit=deny,0 peek=0 reset=ok peek=3 hit=allow,2")
	run("cat", "burst=3 later=ok peek=3|2|0 hit=allow,2|allow,1|allow,1 burst=2|1|1 hit=deny,0 later=ok")
	run("dan", "hit=allow,2 hit=allow,1")
	c.Leader().Kill()
	c.AwaitReady(follower)
	run("dan", "peek=1 hit=allow,0 hit=deny,0 reset=ok hit=allow,2")

	example := pages.Snippets(t, "upstash.md")[1].Code + "console.log(success, (await Redis.fromEnv().keys('*user:42*')).length);"
	if got := framework.MustRun(t, "upstash", "env", "UPSTASH_REDIS_REST_URL="+urls[follower]+"/upstash", "UPSTASH_REDIS_REST_TOKEN=token",
		"node", "--input-type=module", "-e", example); got != "true 1\n" {
		t.Errorf("the example of docs/upstash.md printed %q", got)
	}

	for _, d := range []*framework.Driver{driver, start(urls[follower]+"/upstash", "none")} {
		if got, want := d.Ask("fixedWindow", "multi", fmt.Sprintf("%p", d)), `[0,1,{"név":"é"}]`; got != want {
			t.Errorf("a transaction returned %s, want %s", got, want)
		}
	}
}
