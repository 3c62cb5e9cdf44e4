//go:build libraries

package libraries

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/cli/redisimport"
	"limitd/internal/testutil/launch"
	"limitd/internal/testutil/testcert"
)

// importRun runs `limitd import redis` into one node.
type importRun struct {
	t  *testing.T
	to *framework.Node
}

// want checks the exit code and the nonzero counts of the report, which it returns with standard error.
func (im importRun) want(code int, counts string, args ...string) (report redisimport.Report, stderr string) {
	im.t.Helper()
	stdout, stderr, exit := framework.RunCLI(im.t, append([]string{"import", "redis", "--json", "--addr", im.to.Addr}, args...)...)
	var fields map[string]any
	json.Unmarshal([]byte(stdout), &fields)
	json.Unmarshal([]byte(stdout), &report)
	var got []string
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if n, _ := fields[name].(float64); n > 0 && name != "matched" && name != "stale" { // the subtests share a cluster
			got = append(got, fmt.Sprint(name, "=", n))
		}
	}
	if exit != code || strings.Join(got, " ") != counts || strings.Contains(stdout+stderr, "s3cret") {
		im.t.Errorf("%q: exit code %d and %q, want %d and %q\n%.2000s%s", args, exit, got, code, counts, stdout, stderr)
	}
	return report, stderr
}

func (im importRun) wantError(text string, args ...string) {
	im.t.Helper()
	if _, stderr := im.want(2, "", args...); !strings.Contains(stderr, text) {
		im.t.Errorf("%q: the error %q lacks %q", args, stderr, text)
	}
}

func TestLibrariesImport(t *testing.T) {
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	c.StartAll()
	to := c.Others(c.Leader())[0]
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return to.Client.SAdd(t.Context(), "ready", 1).Err() == nil })
	for name, test := range map[string]func(*testing.T, importRun){
		"library": importContinuesCounts, "types": importCopiesEveryType, "skipped": importReportsSkippedKeys,
		"cell": importConvertsRedisCell, "cluster": importReadsACluster, "login": importLogsIn,
		"switch": importUndoesNothing, "patterns": importTakesSeveralPatterns, "race": importMeetsANewKey,
		"rehearsal": importCleansUpARehearsal, "functions": importCopiesFunctions,
	} {
		t.Run(name, func(t *testing.T) { test(t, importRun{t, to}) })
	}
}

func importContinuesCounts(t *testing.T, im importRun) {
	source := launchRedis(t)
	before := framework.StartDriver(t, framework.NeedPython(t), "python_limits.py", framework.PortOf(source))
	after := framework.StartDriver(t, framework.NeedPython(t), "python_limits.py", framework.PortOf(im.to.Addr))
	hit := func(d *framework.Driver, want string) {
		t.Helper()
		for _, name := range d.Names() {
			if got := d.Ask(name, "hit", name); got != want {
				t.Errorf("%s: %q, want %q", name, got, want)
			}
		}
	}
	args, n := []string{"redis://" + source, "--match", "LIMITER*"}, fmt.Sprint(len(before.Names()))
	hit(before, "allow 2")
	im.want(0, "copied="+n, append(args, "--dry-run")...)
	framework.WantReply(t, im.to.Client, "[]", "KEYS", "LIMITER*")
	im.want(0, "copied="+n, args...)
	im.want(0, "unchanged="+n, args...)
	hit(before, "allow 1")
	im.want(2, "skipped="+n, args...)
	im.want(0, "replaced="+n, append(args, "--replace")...)
	hit(after, "allow 0")
	im.want(2, "skipped="+n, args...)
	hit(after, "deny 0")
}

// Whatever the application does in limitd after the switch stays, even if the import is repeated.
func importUndoesNothing(t *testing.T, im importRun) {
	source := launchRedis(t)
	from, to := framework.Dial(t, source), im.to.Client
	for _, args := range [][]any{
		{"SET", "u:lockout", 1, "EX", 3600}, {"SET", "u:expiring", 1, "EX", 3600}, {"SET", "u:count", 5, "EX", 3600},
		{"ZADD", "u:permit", 1, "a"}, {"ZADD", "u:permits", 1, "a", 2, "b"}, {"HSET", "u:hash", "a", 1, "b", 2},
		{"SADD", "u:set", "a", "b"}, {"RPUSH", "u:list", "a", "b"}, {"SET", "u:cell", time.Now().Add(time.Hour).UnixNano(), "EX", 3600},
		{"SET", "v:other", 1},
	} {
		framework.WantReply(t, from, "", args...)
	}
	args := []string{"redis://" + source, "--redis-cell", "--match", "u:*"}
	if _, stderr := im.want(0, "converted=1 copied=9", append(args, "--dry-run")...); !strings.Contains(stderr, "keys without a TTL: 5;") {
		t.Errorf("no warning in %q", stderr)
	}
	im.want(0, "converted=1 copied=9", args...)
	framework.WantReply(t, from, "1", "ZADD", "u:late", 1, "a") // taken in Redis, and released in limitd

	for _, args := range [][]any{
		{"DEL", "u:lockout", "u:cell"}, {"PEXPIRE", "u:expiring", 1}, {"DECR", "u:count"}, {"ZREM", "u:permit", "a"}, {"ZREM", "u:permits", "a"},
		{"HDEL", "u:hash", "a"}, {"SREM", "u:set", "a"}, {"LPOP", "u:list"}, {"ZREM", "u:late", "a"},
	} {
		framework.WantReply(t, to, "", args...)
	}
	framework.Eventually(t, time.Minute, "the key to expire", func() bool { return to.Exists(t.Context(), "u:expiring").Val() == 0 })
	im.want(2, "skipped=10", args...)
	im.want(2, "copied=1 skipped=10", append(args, "--match", "*")...)
	framework.WantReply(t, to, "0", "EXISTS", "u:lockout", "u:cell", "u:expiring", "u:permit", "u:late")
	framework.WantReply(t, to, "[4 [b] [b 2] [b] [b]]", "EVAL", `return {redis.call('GET', 'u:count'), redis.call('ZRANGE', 'u:permits', 0, -1),
		redis.call('HGETALL', 'u:hash'), redis.call('SMEMBERS', 'u:set'), redis.call('LRANGE', 'u:list', 0, -1)}`, 0)

	im.want(0, "converted=1 copied=5 replaced=5", append(args, "--replace", "--dry-run")...)
	framework.WantReply(t, to, "1", "DEL", "limitd:imported:"+source+"/0")
	im.want(2, "converted=1 copied=5 skipped=5", args...)
}

func importCopiesEveryType(t *testing.T, im importRun) {
	source := launchRedis(t)
	from := framework.Dial(t, source)
	framework.WantReply(t, from, "", "EVAL", `
		for i = 1, 1200 do redis.call('SET', 't:n:' .. i, i, 'EX', 1000 + i) end
		for i = 1, 3000 do
			redis.call('ZADD', 't:zset', i / 7, 'm' .. i)
			redis.call('RPUSH', 't:list', string.rep('x', 400) .. i % 5)
			redis.call('HSET', 't:hash', 'f' .. i, i)
			redis.call('SADD', 't:set', i)
		end
		redis.call('ZADD', 't:zset', '-inf', '')
		redis.call('EXPIRE', 't:zset', 2592000)
		redis.call('EXPIRE', 't:set', 500)
		redis.call('MSET', 't:\255\0', '\254', 't:empty', '', 'other', 1)
		return 1`, 0)
	args := []string{"redis://" + source, "--match", "t:*"}
	if _, stderr := im.want(0, "copied=1206", args...); !strings.Contains(stderr, "keys so far") {
		t.Errorf("no progress in %q", stderr)
	}
	im.want(0, "unchanged=1206", args...)
	read := func(r framework.Client) []any {
		ctx := t.Context()
		return []any{
			r.MGet(ctx, "t:n:1", "t:n:1200", "t:\xff\x00", "t:empty").Val(), r.ZRangeWithScores(ctx, "t:zset", 0, -1).Val(), r.LRange(ctx, "t:list", 0, -1).Val(),
			r.HGetAll(ctx, "t:hash").Val(), r.SMembersMap(ctx, "t:set").Val(), len(r.Keys(ctx, "t:*").Val()),
		}
	}
	if !reflect.DeepEqual(read(from), read(im.to.Client)) {
		t.Error("the values differ")
	}
	for _, key := range []string{"t:n:7", "t:zset", "t:set", "t:hash", "t:empty"} {
		if want, got := from.PTTL(t.Context(), key).Val(), im.to.Client.PTTL(t.Context(), key).Val(); (want-got).Abs() > 5*time.Second || want < 0 && got != want {
			t.Errorf("%s: TTL %v, want %v", key, got, want)
		}
	}
	framework.WantReply(t, im.to.Client, "0", "EXISTS", "other")
}

func importReportsSkippedKeys(t *testing.T, im importRun) {
	source := launch.Redis(t, "redis-server-8.8")
	from, long := framework.Dial(t, source), "s:"+strings.Repeat("k", 20_000)
	for _, args := range [][]any{
		{"XADD", "s:stream", "*", "a", 1}, {"SET", "s:string", strings.Repeat("x", 70_000)}, {"SET", long, 1}, {"SET", "s:taken", 1},
		{"SADD", "s:member", "a", strings.Repeat("x", 2000)}, {"HSETEX", "s:fields", "EX", 1000, "FIELDS", 1, "a", 1}, {"HSET", "s:good", "a", 1},
		{"EVAL", "for i = 0, 100000 do redis.call('RPUSH', 's:list', i) end return 1", 0},
	} {
		framework.WantReply(t, from, "", args...)
	}
	framework.WantReply(t, im.to.Client, "1", "RPUSH", "s:taken", "mine")
	report, _ := im.want(2, "copied=1 skipped=7", "redis://"+source, "--match", "s:*")
	for key, reason := range map[string]string{
		"s:stream": `no type "stream"`, "s:string": "65536 bytes", long: "limits.max_key", "s:taken": "--replace",
		"s:member": "1024 bytes", "s:fields": "own TTLs", "s:list": "100000 entries",
	} {
		if !slices.ContainsFunc(report.Reasons, func(s *redisimport.Skipped) bool { return s.Keys[0] == key && strings.Contains(s.Reason, reason) }) {
			t.Errorf("%.20s is not skipped with %q", key, reason)
		}
	}
	framework.WantReply(t, im.to.Client, "[s:good s:taken]", "KEYS", "s:*")
	framework.WantReply(t, im.to.Client, "[mine]", "LRANGE", "s:taken", 0, -1)
	im.wantError("no key in database 0", "redis://"+source, "--match", "none:*")
	im.wantError("not a limitd node", "redis://"+im.to.Addr, "--match", "*", "--addr", source)
	if text, _, _ := framework.RunCLI(t, "import", "redis", "redis://"+source, "--match", "s:stream", "--addr", im.to.Addr); !strings.Contains(text, "skipped 1: limitd has no type \"stream\"\n  \"s:stream\"\n") {
		t.Errorf("the report is\n%s", text)
	}
}

// The keys are written as redis-cell stores them: 10 of 16 units a day take 15 hours to refill.
func importConvertsRedisCell(t *testing.T, im importRun) {
	source := launchRedis(t)
	from := framework.Dial(t, source)
	framework.WantReply(t, from, "OK", "SET", "c:user", time.Now().Add(15*time.Hour).UnixNano(), "EX", 15*3600)
	framework.WantReply(t, from, "OK", "MSET", "c:plain", 7, "c:full", time.Now().Add(-time.Hour).UnixNano())
	args := []string{"redis://" + source, "--match", "c:*"}
	if _, stderr := im.want(0, "copied=3", append(args, "--dry-run")...); !strings.Contains(stderr, "1 strings look like keys of redis-cell") {
		t.Errorf("no hint in %q", stderr)
	}
	args = append(args, "--redis-cell")
	takeLeaves := func(want int64) {
		t.Helper()
		if got, err := im.to.Client.Do(t.Context(), "CL.THROTTLE", "c:user", 15, 16, 86400).Int64Slice(); err != nil || got[2] != want {
			t.Errorf("CL.THROTTLE: %v, %v; want %d remaining", got, err, want)
		}
	}
	im.want(0, "converted=1 copied=2 expired=1", args...)
	im.want(0, "expired=1 unchanged=2", args...)
	takeLeaves(5)
	im.want(2, "expired=1 skipped=1 unchanged=1", args...)
	takeLeaves(4)
	im.want(0, "converted=1 expired=1 replaced=1 unchanged=1", append(args, "--replace")...)
	takeLeaves(5)
}

func importReadsACluster(t *testing.T, im importRun) {
	var addrs []string
	for i, bus := range framework.ReservePorts(t, 3) {
		addrs = append(addrs, launchRedis(t, "--cluster-enabled", "yes", "--cluster-port", fmt.Sprint(bus)))
		framework.WantReply(t, framework.Dial(t, addrs[i]), "OK", "CLUSTER", "ADDSLOTSRANGE", i*5462, min(i*5462+5461, 16383))
		framework.WantReply(t, framework.Dial(t, addrs[0]), "OK", "CLUSTER", "MEET", "127.0.0.1", framework.PortOf(addrs[i]), bus)
	}
	for _, at := range addrs {
		r := framework.Dial(t, at)
		framework.Eventually(t, time.Minute, "the Redis cluster", func() bool { return strings.Contains(r.ClusterInfo(t.Context()).Val(), "cluster_state:ok") })
	}
	from := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs})
	defer from.Close()
	for i := range 60 {
		framework.WantReply(t, from, "1", "HSET", fmt.Sprint("k:", i), "n", i)
	}
	im.want(0, "copied=60", "redis://"+addrs[1], "--match", "k:*")
	for i := range 60 {
		framework.WantReply(t, im.to.Client, fmt.Sprint(i), "HGET", fmt.Sprint("k:", i), "n")
	}

	framework.WantReply(t, from, "1", "DEL", "k:7")
	im.want(0, "deleted=1 unchanged=59", "redis://"+addrs[1], "--match", "k:*", "--replace", "--prune")

	// The key is in slot 3443, and has arrived at a node that does not serve that slot yet.
	const key = "{user1000}.moving"
	first, second := framework.Dial(t, addrs[0]), framework.Dial(t, addrs[1])
	framework.WantReply(t, first, "OK", "SET", key, 1)
	framework.WantReply(t, second, "OK", "CLUSTER", "SETSLOT", 3443, "IMPORTING", first.ClusterMyID(t.Context()).Val())
	framework.WantReply(t, first, "OK", "MIGRATE", "127.0.0.1", framework.PortOf(addrs[1]), key, 0, 5000)
	im.want(2, "skipped=1", "redis://"+addrs[0], "--match", "*moving")
}

// The user has the permissions that docs/mirror.md lists, so a write to the source would fail.
func importLogsIn(t *testing.T, im importRun) {
	ca := testcert.NewCA(t.TempDir(), "ca")
	cert, secure := ca.Issue("redis", time.Now().Add(time.Hour), "127.0.0.1"), framework.Addr(framework.ReservePorts(t, 1)[0])
	source := launchRedis(t, "--tls-port", framework.PortOf(secure), "--tls-cert-file", cert.CertFile, "--tls-key-file", cert.KeyFile, "--tls-ca-cert-file", ca.CertFile)
	from := framework.Dial(t, source)
	framework.WantReply(t, from, "", "EVAL", "redis.call('SELECT', 3) redis.call('SET', 'hidden', 1) return redis.call('HSET', 'l:1', 'n', 5)", 0)
	framework.WantReply(t, from, "OK", "ACL", "SETUSER", "reader", "on", ">s3cret/", "~l:*", "+@read", "+@connection", "+@transaction", "+time", "+cluster|slots")
	framework.WantReply(t, from, "OK", "ACL", "SETUSER", "default", "off")
	files := []string{"--match", "l:*", "--source-cacert", ca.CertFile, "--source-cert", cert.CertFile, "--source-key", cert.KeyFile}
	im.wantError(redisimport.EnvPassword, "redis://"+source, "--match", "*")
	im.wantError("WRONGPASS", "redis://reader:s3cret@"+source, "--match", "*")
	im.wantError("invalid source", "redis://reader:s3cret/@"+source, "--match", "*")
	im.wantError("unknown authority", "rediss://reader:s3cret%2F@"+secure, "--match", "*")
	im.want(0, "copied=1 db=3", append(files, "rediss://reader:s3cret%2F@"+secure+"/3")...)
	t.Setenv(redisimport.EnvUser, "reader")
	t.Setenv(redisimport.EnvPassword, "s3cret/")
	im.want(2, "copied=1 db=4 skipped=1", "redis://"+source+"/3", "--match", "*", "--db", "4")
	for _, db := range []int{3, 4} {
		r := redis.NewClient(&redis.Options{Addr: im.to.Addr, DB: db})
		defer r.Close()
		framework.WantReply(t, r, "5", "HGET", "l:1", "n")
	}
}
