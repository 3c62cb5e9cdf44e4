//go:build mirror

package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/cli/redisimport"
	"limitd/internal/testutil/testenv"
)

const (
	status       = "mirror status URL"
	toLimitd     = "mirror switch URL limitd"
	toRedis      = "mirror switch URL redis"
	importQuotas = "import redis URL --match quota:* --replace"
)

func TestEvictedQuotasSurviveTheWayBack(t *testing.T) {
	t.Parallel()
	s := startSiteWith(t, startOpenRedis(t, valkeyServer), 1)
	fill(t, s.redis.client, "quota:", 500, 1000)
	proxy := s.startProxy()
	s.run(0, importQuotas)
	s.await(0, "", toLimitd)
	evict(t, s.redis.client, func() bool { return len(s.redis.client.Keys(t.Context(), "quota:*").Val()) == 0 })
	s.says(1, status, `500 of 500 keys of "quota:*" are missing in Redis`)
	s.says(0, toRedis, "missing in Redis")

	framework.WantReply(t, proxy.client, "OK", "SET", "quota:new", 1, "EX", 3600)
	s.says(1, status, "limitd has the better counts")
	s.says(2, importQuotas+" --prune", "deleted nothing")
	s.says(2, toLimitd+" --exact quota:* --force", "would delete 500 keys")
	framework.WantReply(t, proxy.client, "1", "INCR", "quota:1")
	framework.WantReply(t, proxy.client, "1", "EXPIRE", "quota:1", 86400)
	s.says(2, importQuotas, "skipped 1 of 2")
	s.await(0, "", toLimitd)
	framework.WantReply(t, proxy.client, "[1001 1000]", "MGET", "quota:1", "quota:500")
}

func TestPruneKeepsASingleLostQuota(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	fill(t, s.redis.client, "quota:", 500, 5)
	s.startProxy()
	s.await(0, "", toLimitd+" --exact quota:*")
	framework.WantReply(t, s.redis.client, "1", "DEL", "quota:7")
	s.says(0, toRedis, `"quota:7"`)
	s.says(2, importQuotas+" --prune", "deleted nothing")
	framework.WantReply(t, s.cluster.Leader().Client, "5", "GET", "quota:7")
}

func TestFullRedisIsNoFinishedMove(t *testing.T) {
	t.Parallel()
	s := startSiteWith(t, startOpenRedis(t, valkeyServer), 1)
	fill(t, s.redis.client, "quota:", 100, 5)
	s.startProxy()
	s.await(0, "", toLimitd+" --exact quota:*")
	framework.WantReply(t, s.redis.client, "OK", "CONFIG", "SET", "maxmemory", 1)
	s.await(1, "Redis refuses writes", status)
	s.says(1, status, "100 of 100")
	s.says(2, toRedis, "OOM")
}

// Nobody who is locked out makes a call, so both stores give the same replies.
func TestForgottenPrefixIsNamed(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	fill(t, s.redis.client, "app:quota:", 5, 1)
	fill(t, s.redis.client, "app:lock:", 50, 1)
	proxy := s.startProxy()
	s.run(0, "import redis URL --match app:quota:*")
	for _, key := range []string{"app:quota:ann", "app:lock:ann", "app:quota:bob"} {
		framework.WantReply(t, proxy.client, "0", "EXISTS", key)
	}
	s.await(1, `"app:lock:*"`, status)
}

func TestAdviceFollowsTheData(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	fill(t, s.redis.client, "quota:", 1, 1)
	proxy := s.startProxy()
	s.run(0, importQuotas)
	s.await(0, "", toLimitd)
	framework.WantReply(t, s.redis.client, "OK", "SET", "missed", "text", "EX", 3600)
	framework.WantReply(t, proxy.client, "1", "INCR", "missed")
	s.await(1, "failed only in redis", status)
	framework.WantReply(t, proxy.client, "1", "DEL", "missed")
	s.cluster.Nodes[0].Kill()
	s.says(0, toRedis, "Redis has missed calls")
	framework.WantReply(t, proxy.client, "1000", "INCRBY", "quota:1", 999)
	proxy.Terminate()
	s.cluster.StartAll()
	proxy = s.startProxy()

	s.await(1, `a lower count or TTL in limitd, such as "quota:1"; import with --replace`, status)
	s.says(1, status, "Redis has missed calls") // although no compared key shows it
	fill(t, s.cluster.Leader().Client, "quota:missed", 1, 1)
	s.says(1, status, `"quota:missed1"; Redis has missed calls`) // so it does not advise accepting Redis
	s.says(2, importQuotas+" --prune --dry-run", "Redis lacks; Redis has missed calls")
	framework.WantReply(t, s.cluster.Leader().Client, "1", "DEL", "quota:missed1")
	s.says(2, toLimitd, "a lower count")
	s.run(0, importQuotas+" --prune")
	s.await(0, "", toLimitd)
	framework.WantReply(t, proxy.client, "[limitd 1000]", "MGET", storeKey, "quota:1")
}

func TestSwitchRepairsTTLs(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	limitd := s.cluster.Leader().Client
	const keys = 3 * redisimport.SampleSize
	fill(t, s.redis.client, "quota:", keys, 5)
	fill(t, s.redis.client, "lock:", 1, 1)
	framework.WantReply(t, s.redis.client, "OK", "SET", "ban:ann", 1)
	s.startProxy()
	s.run(0, importQuotas+" --match ban:* --match lock:*")
	for i := 1; i <= 100; i++ {
		framework.WantReply(t, limitd, "1", "PERSIST", fmt.Sprint("quota:", i))
	}
	framework.WantReply(t, limitd, "OK", "MSET", "lock:for-ever", 1, "foreign", 1)
	s.says(2, toLimitd, `exist only in limitd, and have no TTL, such as "lock:for-ever"`)
	s.await(0, "", toLimitd+" --force")
	for i := 1; i <= 100; i++ {
		if ttl := limitd.TTL(t.Context(), fmt.Sprint("quota:", i)).Val(); ttl < 23*time.Hour {
			t.Fatalf("quota:%d has the TTL %v", i, ttl)
		}
	}
	framework.WantReply(t, limitd, "3", "EXISTS", "ban:ann", "lock:for-ever", "foreign")

	framework.WantReply(t, limitd, "1", "EXPIRE", "ban:ann", 3600)
	s.says(0, toRedis, `have no TTL in Redis, but one in limitd, such as "ban:ann"`)
}

func TestSessionsAreNamed(t *testing.T) {
	const django = `
import sys
from django.conf import settings
settings.configure(SECRET_KEY="k", CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": sys.argv[1]}})
from django.contrib.sessions.backends.cache import SessionStore
exec(sys.argv[2])`
	for name, use := range map[string]string{"read": "SessionStore('ID').load()", "written": "SessionStore().create()"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSiteWith(t, startOpenRedis(t, valkeyServer), 1)
			run := func(store endpoint, code string) {
				framework.MustRun(t, ".", testenv.Program(t, "python3-frameworks"), "-c", django, "redis://default:"+password+"@"+store.addr, code)
			}
			run(s.redis, "for _ in range(200): SessionStore().create()")
			_, id, _ := strings.Cut(s.redis.client.Keys(t.Context(), "*sessions*").Val()[0], "cache")
			fill(t, s.redis.client, ":1:rl:", 10, 3)
			proxy := s.startProxy()
			s.run(0, "import redis URL --match :1:rl:*")
			s.await(0, "Nothing speaks against", status) // the sessions have their own connection

			run(proxy, strings.Replace(use, "ID", id, 1))
			s.await(1, `":1:django.contrib.sessions.*"`, status)
			s.says(2, toLimitd, "200 of 20", `":1:django.contrib.sessions.*"`)
			if report := s.run(1, status+" --json"); strings.Contains(report, "sessions.cache") || strings.Contains(report, `"lowest"`) {
				t.Errorf("the report has a session's name:\n%s", report)
			}
		})
	}
}

func TestEveryDatabaseIsCompared(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	proxy := s.startProxy()
	for db := range 3 {
		fill(t, inDB(t, s.redis.client, db), "quota:", 20, 9)
		framework.WantReply(t, inDB(t, proxy.client, db), "0", "EXISTS", "quota:absent")
	}
	fill(t, inDB(t, s.redis.client, 3), "page:", 20, "cached")
	s.run(0, importQuotas)
	s.await(1, "database 2:", status)
	s.says(2, toLimitd, "database 1: 20 of 20", "database 2: 20 of 20", `"quota:*"`)
	s.run(0, "import redis URL/1 --match quota:*")
	s.run(0, "import redis URL/2 --match quota:*")
	s.run(0, status)
}

func TestBypassOfAShortLimitShows(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	proxy := s.startProxy()
	for i := range 95 {
		framework.WantReply(t, proxy.client, "OK", "SET", fmt.Sprint("quota:", i), 1, "EX", 60)
	}
	s.run(0, importQuotas)
	framework.WantReply(t, s.redis.client, "OK", "SET", "page:1", 1, "EX", 60) // a cache that sends the same command
	s.await(0, "Nothing speaks against", status)
	for i := range 5 {
		framework.WantReply(t, s.redis.client, "OK", "SET", fmt.Sprint("quota:direct", i), 1, "EX", 60)
	}
	s.says(1, status, "5 of 100", "bypasses the proxies")
}

func TestBypassOfOneInstanceInTwelveShows(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	fill(t, s.startProxy().client, "quota:", 20, 88)
	s.run(0, importQuotas)
	s.await(0, "Nothing speaks against", status)
	fill(t, s.redis.client, "quota:", 20, 96)
	s.says(1, status, "20 of 20", "bypasses the proxies")
}

func TestEmptiedRedisIsNotTrusted(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	fill(t, s.redis.client, "quota:", 1, 1000)
	proxy := s.startProxy()
	s.await(0, "", toLimitd+" --exact quota:*")
	s.cluster.Nodes[0].Kill()
	proxy.Kill()
	framework.WantReply(t, s.redis.client, "OK", "FLUSHALL")
	s.startProxy()
	s.run(0, toRedis)
	fill(t, s.redis.client, "quota:", 1, 1)
	s.cluster.StartAll()
	s.says(2, importQuotas, "skipped 1 of 1")
}

func TestExactBesideAMillionKeys(t *testing.T) {
	s := startSite(t, redisServer, 3)
	fill(t, s.redis.client, "page:", 1_000_000, "cached")
	fill(t, s.redis.client, "quota:", 100, 9)
	proxy, leaving := s.startProxy(), s.startProxy()
	counters := count(t, proxy)
	const command = toLimitd + " --exact quota:* --exact count:* --json"
	afterScan := func(act func()) *site {
		relayed := *s
		relayed.nodes = framework.StartRelay(t, s.cluster.Leader().Addr, nil, func(sent string) {
			if strings.Contains(sent, pauseInLimitd) {
				act()
			}
		})
		return &relayed
	}
	afterScan(leaving.Terminate).says(2, command, "has gone since Redis was scanned")

	output := afterScan(func() {
		proxy.client.Incr(t.Context(), "quota:new")
		s.redis.client.Incr(t.Context(), "quota:new")
		s.redis.client.Del(t.Context(), "quota:1")
		s.cluster.Leader().Client.Del(t.Context(), "quota:2")
	}).run(0, command)
	t.Log(output)
	framework.WantReply(t, proxy.client, "[limitd 2 <nil> 9 9]", "MGET", storeKey, "quota:new", "quota:1", "quota:2", "quota:100")
	counters.AwaitProgress()
}
