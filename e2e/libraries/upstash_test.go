//go:build libraries

package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/testutil/testenv"
)

// upstashOnRedis serves /pipeline, and /multi-exec without isolation, from a real Redis, which does not know Upstash's shebang flag.
func upstashOnRedis(t *testing.T) string {
	reference := dial(t, launchRedis(t))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var commands [][]any
		if err := json.NewDecoder(r.Body).Decode(&commands); err != nil {
			t.Error(err)
		}
		var replies []map[string]any
		for _, args := range commands {
			if args[0] == "eval" {
				args[1] = strings.Replace(args[1].(string), " flags=allow-key-locking", "", 1)
			}
			if result, err := reference.Do(r.Context(), args...).Result(); err != nil && err != redis.Nil {
				replies = append(replies, map[string]any{"error": err.Error()})
			} else {
				replies = append(replies, map[string]any{"result": result})
			}
		}
		json.NewEncoder(w).Encode(replies)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// Unmodified @upstash/ratelimit answers on a follower as its scripts do on Redis, across a
// window boundary and a leader kill.
func TestLibrariesUpstash(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("libraries/upstash/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix e2e/libraries/upstash")
	}
	start := func(url, encoding string) *lineDriver {
		return startLineDriver(t, testenv.Program(t, "node"), "libraries/upstash/ratelimit.mjs", url, "token", encoding)
	}
	c := newCluster(t, 3, patientLimits)
	urls := c.withHTTP()
	c.startAll()
	follower := c.others(c.leader())[0]
	eventually(t, time.Minute, "the feature level", func() bool { return follower.r.Incr(t.Context(), "ready").Err() == nil })
	for batch := range 4 { // resetUsedTokens scans all keys
		var pairs []any
		for i := range 500 {
			pairs = append(pairs, fmt.Sprint("other:", batch, ":", i), 1)
		}
		if err := follower.r.MSet(t.Context(), pairs...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	reference, driver := start(upstashOnRedis(t), "none"), start(urls[follower]+"/upstash", "base64")

	// A step is an operation and the first word of its answer. Alternatives are for each algorithm.
	run := func(key, steps string) {
		for n, name := range driver.names {
			for i, step := range strings.Fields(steps) {
				operation, results, _ := strings.Cut(step, "=")
				each := strings.Split(results, "|")
				want, got := reference.ask(name, operation, key), driver.ask(name, operation, key)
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
	c.leader().kill()
	c.awaitDecides(follower)
	run("dan", "peek=1 hit=allow,0 hit=deny,0 reset=ok hit=allow,2")

	example := snippets(t, "upstash.md")[1].code + "console.log(success, (await Redis.fromEnv().keys('*user:42*')).length);"
	if got := toolOutput(t, "libraries/upstash", "env", "UPSTASH_REDIS_REST_URL="+urls[follower]+"/upstash", "UPSTASH_REDIS_REST_TOKEN=token",
		"node", "--input-type=module", "-e", example); got != "true 1\n" {
		t.Errorf("the example of docs/upstash.md printed %q", got)
	}

	for _, d := range []*lineDriver{driver, start(urls[follower]+"/upstash", "none")} {
		if got, want := d.ask("fixedWindow", "multi", fmt.Sprintf("%p", d)), `[0,1,{"név":"é"}]`; got != want {
			t.Errorf("a transaction returned %s, want %s", got, want)
		}
	}
}
