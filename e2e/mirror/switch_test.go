//go:build e2e || mirror

package mirror

import (
	"fmt"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

func TestSwitchAndBack(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 3)
	framework.WantReply(t, s.redis.client, "OK", "MSET", "count:old", 7, "lockout:kept", 1)
	framework.WantReply(t, s.cluster.Leader().Client, "OK", "MSET", "count:old", 1, "lockout:lifted", 1)
	proxies := []endpoint{s.startProxy(), s.startProxy()}
	counters := count(t, proxies...)
	awaitAnswering(t, "redis", proxies...)

	s.await(0, "", "mirror switch URL limitd --force --exact count:* --exact lockout:*")
	awaitAnswering(t, "limitd", append(proxies, s.startProxy())...)
	framework.WantReply(t, proxies[0].client, "[7 1 <nil>]", "MGET", "count:old", "lockout:kept", "lockout:lifted")
	if output := s.run(2, "import redis URL --match count:* --replace"); !strings.Contains(output, "has been switched to limitd") {
		t.Errorf("the import was refused with %q", output)
	}
	framework.WantReply(t, proxies[0].client, "limitd", "GET", storeKey)
	counters.AwaitProgress()

	s.run(0, "mirror switch URL redis")
	awaitAnswering(t, "redis", proxies...)
	counters.AwaitProgress()
	counters.Stop()
	s.run(0, "import redis URL --match count:* --replace")
}

func TestWayBackWithEveryNodeDead(t *testing.T) {
	t.Parallel()
	s := startSite(t, valkeyServer, 3)
	proxies := []endpoint{s.startProxy(), s.startProxy()}
	s.await(0, "", "mirror switch URL limitd --force")
	awaitAnswering(t, "limitd", proxies...)
	for i := range 20 {
		framework.WantReply(t, proxies[i%2].client, fmt.Sprint(i+1), "INCR", "quota")
	}
	for _, nd := range s.cluster.Nodes {
		nd.Kill()
	}

	s.run(0, "mirror switch URL redis")
	awaitAnswering(t, "redis", append(proxies, s.startProxy())...)
	framework.WantReply(t, proxies[0].client, "21", "INCR", "quota")

	// The nodes come back with the older switch.
	counters := count(t, proxies...)
	s.cluster.StartAll()
	counters.AwaitProgress()
	for _, p := range append(proxies, s.startProxy()) {
		framework.WantReply(t, p.client, "redis", "GET", storeKey)
	}
	counters.Stop()
	s.run(0, "import redis URL --match quota --replace")
	s.await(0, "", "mirror switch URL limitd --force")
	awaitAnswering(t, "limitd", proxies...)
	framework.WantReply(t, proxies[1].client, "22", "INCR", "quota")
}
