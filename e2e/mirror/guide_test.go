//go:build mirror

package mirror

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/loadgen"
	"limitd/internal/testutil/testenv"
)

var (
	moves   = flag.Int("moves", 1, "moves of TestHealthyMoveNeedsNoForce")
	compare = flag.Duration("compare", 3*time.Second, "its wait between the import and the report")
)

// commandsOf returns the commands of limitd in a section of the manual, in the form that site.launch takes.
func commandsOf(t *testing.T, page, heading string) (all []string) {
	_, section, _ := strings.Cut(framework.ReadText(t, "../../docs/"+page), "\n## "+heading)
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile(`(?m)^ {4,}limitd (.*)`).FindAllStringSubmatch(section, -1) {
		all = append(all, strings.NewReplacer("$REDIS", "URL", "'", "").Replace(m[1]))
	}
	if len(all) != 2 {
		t.Fatalf("%q in %s has the commands %q, want two", heading, page, all)
	}
	return all
}

// Credits are spent and a lockout is lifted while limitd is dead. Neither may come back with the second switch.
func TestSecondTryKeepsWhatAHealthyRedisHas(t *testing.T) {
	t.Parallel()
	const importBoth = "import redis URL --match credits:* --match lock:* --replace --prune"
	commands := commandsOf(t, "migrate.md", "6. Go back")
	goBack, accept := commands[0], commands[1]
	s := startSite(t, redisServer, 1)
	fill(t, s.redis.client, "credits:", 1, 5000)
	fill(t, s.redis.client, "lock:", 2, 1)
	proxy := s.startProxy()
	s.run(0, importBoth)
	s.await(0, "", toLimitd)

	s.cluster.Nodes[0].Kill()
	s.run(0, goBack)
	framework.WantReply(t, proxy.client, "4000", "DECRBY", "credits:1", 1000)
	framework.WantReply(t, proxy.client, "1", "DEL", "lock:1")
	proxy.Terminate() // instead of waiting a minute for its drops to age
	s.cluster.StartAll()
	proxy = s.startProxy()
	framework.WantReply(t, proxy.client, "1", "GET", "lock:2")

	advice := "if Redis has stayed healthy, accept its counts with `limitd " + accept + "`"
	s.await(1, `"credits:1"; `+advice, status)
	s.says(1, status, `"lock:1"; `+advice)
	s.says(2, importBoth, "another value; "+advice, "that Redis lacks; "+advice)
	s.says(2, toLimitd+" --exact lock:*", advice)

	s.run(0, accept)
	s.run(0, importBoth)
	s.await(0, "", toLimitd)
	framework.WantReply(t, proxy.client, "[limitd 4000 <nil> 1]", "MGET", storeKey, "credits:1", "lock:1", "lock:2")
}

func TestOfflineMoveFromARedisCluster(t *testing.T) {
	t.Parallel()
	ports := framework.ReservePorts(t, 3)
	addr, listen := framework.Addr(ports[0]), framework.Addr(ports[2])
	process := framework.LaunchProgram(t, testenv.Program(t, redisServer), nil, t.TempDir(), redisServer, "--bind", "127.0.0.1", "--port", fmt.Sprint(ports[0]),
		"--save", "", "--requirepass", password, "--cluster-enabled", "yes", "--cluster-port", fmt.Sprint(ports[1]), "--cluster-announce-ip", "127.0.0.1")
	old := endpoint{process, addr, "", dial(t, addr, nil)}
	framework.Eventually(t, time.Minute, "the slots", func() bool { return old.client.ClusterAddSlotsRange(t.Context(), 0, 16383).Err() == nil })
	s := startSiteWith(t, old.awaitReady(), 1)
	framework.WantReply(t, old.client, "OK", "ACL", "SETUSER", "mirror", "+cluster|slots")
	application := func(addr string) *redis.ClusterClient {
		c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}, Password: password})
		t.Cleanup(func() { c.Close() })
		return c
	}
	framework.WantReply(t, application(addr), "7", "INCRBY", "LIMITS:ann", 7)

	commands := commandsOf(t, "mirror.md", "Move without the mirror")
	s.run(0, commands[0])
	proxy := framework.Launch(t, t.TempDir(), "proxy", append(strings.Fields(commands[1]), "--addr", s.nodes, "--listen", listen)...)
	proxy.AwaitLog("found the leader")
	framework.WantReply(t, application(listen), "8", "INCR", "LIMITS:ann")
}

// These limiters take a cost. The bucket reads the store's clock, so its fields are never the same in both stores.
const (
	countScript = `local n = redis.call('INCRBY', KEYS[1], ARGV[1])
		if n == tonumber(ARGV[1]) then redis.call('EXPIRE', KEYS[1], ARGV[2]) end
		return n`
	bucketScript = `local time = redis.call('TIME')
		local now = time[1] + time[2] / 1e6
		local old = redis.call('HMGET', KEYS[1], 'tokens', 'at')
		local tokens = math.min(100, (tonumber(old[1]) or 100) + (now - (tonumber(old[2]) or now)) / 36)
		local allowed = tokens >= tonumber(ARGV[1])
		if allowed then tokens = tokens - ARGV[1] end
		redis.call('HSET', KEYS[1], 'tokens', tokens, 'at', now)
		redis.call('EXPIRE', KEYS[1], ARGV[2])
		return allowed and 1 or 0`
)

var limiters = []struct {
	prefix, script string
	keys, seconds  int
}{
	{"window:", countScript, 45_000, 600},
	{"quota:", countScript, 10_000, 30 * 86400},
	{"bucket:", bucketScript, 45_000, 3600},
}

// Steps 2 to 5 of docs/migrate.md, with 100,000 keys and 500 requests a second. One move in twenty may be refused.
func TestHealthyMoveNeedsNoForce(t *testing.T) {
	refused := 0
	for n := range *moves {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			if output, code := moveUnderLoad(t); code != 0 {
				t.Log(output)
				refused++
			}
		})
	}
	t.Logf("%d of %d moves were refused", refused, *moves)
	if refused > *moves/20 {
		t.Fail()
	}
}

// moveUnderLoad returns the result of the switch.
func moveUnderLoad(t *testing.T) (output string, code int) {
	s := startSite(t, redisServer, 3)
	for _, l := range limiters {
		pipe, sha := s.redis.client.Pipeline(), s.redis.client.ScriptLoad(t.Context(), l.script).Val()
		for i := range l.keys {
			pipe.EvalSha(t.Context(), sha, []string{fmt.Sprint(l.prefix, i)}, 1+i%5, l.seconds)
		}
		_, err := pipe.Exec(t.Context())
		testenv.Must(t, err)
	}
	proxy := s.startProxy()
	var load loadgen.Group
	var requests atomic.Int64
	defer load.Stop()
	const callers, perSecond = 25, 500
	began := time.Now()
	for caller := range callers {
		random := rand.New(rand.NewPCG(rand.Uint64(), 0))
		users := rand.NewZipf(random, 1.1, 10, 1<<20) // the busiest key of each limiter gets about 2 calls a second
		load.Every(callers*time.Second/perSecond, began.Add(time.Duration(caller)*time.Second/perSecond), func(int, time.Time) {
			l := limiters[random.IntN(len(limiters))]
			key := fmt.Sprint(l.prefix, users.Uint64()%uint64(l.keys))
			if err := proxy.client.Eval(t.Context(), l.script, []string{key}, 1+random.IntN(5), l.seconds).Err(); err != nil {
				t.Error(err)
				load.Cancel()
			}
			requests.Add(1)
		})
	}
	s.await(1, "no import", status)
	s.run(0, "import redis URL --replace --prune --match window:* --match quota:* --match bucket:*")
	time.Sleep(*compare)
	output, code = s.try(toLimitd + " --exact quota:9??") // the other quotas must pass the comparison
	t.Logf("%.0f requests a second", float64(requests.Load())/time.Since(began).Seconds())
	return output, code
}
