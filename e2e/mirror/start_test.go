//go:build mirror

package mirror

import (
	"net/http"
	"regexp"
	"testing"

	"limitd/e2e/framework"
)

func TestWrongRedisIsNamed(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	for url, cause := range map[string]string{
		"redis://" + s.redis.addr:                         "write rediss://",
		"rediss://" + startOpenRedis(t, redisServer).addr: "write redis://",
		"redis://default@" + s.nodes:                      "it is limitd",
	} {
		wrong := *s
		wrong.url, wrong.redis.ca = url, ""
		wrong.says(2, "proxy --mirror URL --listen "+framework.ReserveAddr(t, 1), cause)
		wrong.says(2, status, cause)
	}

	// The wrong server is down when the proxy starts.
	s.cluster.Nodes[0].Kill()
	s.url, s.redis.ca = "redis://default@"+s.nodes, ""
	addr, health := framework.ReserveAddr(t, 1), framework.ReserveAddr(t, 1)
	proxy := s.launch("proxy --mirror URL --listen " + addr + " --http-listen " + health)
	framework.AwaitHTTP(t, "http://"+health+"/readyz", http.StatusServiceUnavailable, "connection refused")
	s.cluster.StartAll()
	framework.AwaitHTTP(t, "http://"+health+"/readyz", http.StatusServiceUnavailable, "it is limitd")
	proxy.AwaitLog("it is limitd")
	if dial(t, addr, nil).Incr(t.Context(), "twice").Err() == nil {
		t.Error("the proxy has counted a call")
	}
}

func TestRevokedLogin(t *testing.T) {
	t.Parallel()
	s := startSite(t, valkeyServer, 1)
	framework.WantReply(t, s.redis.client, "1", "ACL", "DELUSER", "mirror")
	s.says(2, "proxy --mirror URL --listen "+framework.ReserveAddr(t, 1), "WRONGPASS")
	s.addDocumentedUser()
	s.startProxy()
	s.await(0, "", toLimitd)

	framework.WantReply(t, s.redis.client, "1", "ACL", "DELUSER", "mirror")
	framework.WantReply(t, s.redis.client, "OK", "ACL", "SETUSER", "default", "resetpass", ">another")
	proxy := s.startProxy()
	framework.WantReply(t, proxy.client, "limitd", "GET", storeKey)
	framework.WantReply(t, proxy.client, "[<nil>]", "COMMAND", "INFO", "INCREX")
	proxy.AwaitLog("WRONGPASS")
}

// The guide's URL works although only limitd has a password.
func TestRedisWithoutAPassword(t *testing.T) {
	t.Parallel()
	s := startSite(t, valkeyServer, 1)
	framework.WantReply(t, s.redis.client, "OK", "ACL", "SETUSER", "default", "nopass")
	proxy := s.startProxy()
	var instances []instance
	for _, application := range applications {
		instances = append(instances, startInstance(t, application, proxy))
	}
	var before []answer
	for _, in := range instances {
		before = append(before, in.get("/quota/ann"))
	}
	s.await(0, "", toLimitd)
	for i, in := range instances {
		if got := in.get("/quota/ann"); got == before[i] {
			t.Errorf("%s has lost its count: %v", in.Name, got)
		}
	}
}

func TestGuideSeparatesDjangosLimiter(t *testing.T) {
	t.Parallel()
	const django = `
import os, sys
from django.conf import settings
os.environ["LIMITER_URL"] = sys.argv[1] + "/1"
CACHES = {"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": sys.argv[1], "KEY_PREFIX": "app"}}
exec(sys.argv[2])
settings.configure(**{name: value for name, value in globals().items() if name.isupper()})
from django.core.cache import cache
from django.test import RequestFactory
from django_ratelimit.core import get_usage
cache.set("page", 1)
get_usage(RequestFactory().get("/"), group="g", key="ip", rate="3/d", increment=True)`
	snippet := regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(framework.ReadText(t, "../../docs/migrate.md"))[1]
	store := startOpenRedis(t, valkeyServer)
	framework.MustRun(t, ".", "python3-frameworks", "-c", django, "redis://default:"+password+"@"+store.addr, snippet)
	store.client.Expect("[app:1:page]", "KEYS *")
	inDB(t, store.client, 1).Expect("[app:1:rl:", "KEYS *")
}
