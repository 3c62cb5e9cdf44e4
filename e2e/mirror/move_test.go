//go:build mirror

package mirror

import (
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// exact are the quotas and lockouts of both applications.
var exact = []string{"LIMITS*/month*", "LIMITS*/day*", "quota:*", "login:*"}

const importAll = "import redis URL --replace --prune --match LIMITS* --match minute:* --match quota:* --match login:*"

// The sequence of docs/migrate.md, under traffic and without --force.
func TestMoveUnderTraffic(t *testing.T) {
	for _, program := range []string{redisServer, valkeyServer} {
		t.Run(program, func(t *testing.T) { move(t, program) })
	}
}

func move(t *testing.T, program string) {
	s, control := startSite(t, program, 3), startRedis(t, program)
	var services []*service
	for _, application := range applications {
		service := startService(t, application, s.redis, control)
		service.startUsers()
		defer service.stop()
		services = append(services, service)
	}
	rollOut := func(stores ...endpoint) {
		for i, store := range stores {
			for _, service := range services {
				service.redeploy(i, store)
			}
		}
	}
	awaitEveryOutcome(t, "on Redis", services...)

	proxies := []endpoint{s.startProxy(), s.startProxy(), s.startProxy()}
	rollOut(proxies...)
	awaitEveryOutcome(t, "mirrored", services...)
	s.await(1, "reload-scripts", "mirror status URL") // Redis had cached Flask-Limiter's script
	s.run(2, "mirror switch URL limitd")
	s.run(0, "mirror reload-scripts URL")
	awaitEveryOutcome(t, "scripts reloaded", services...)
	s.run(0, importAll)
	t.Log(s.await(0, "", "mirror status URL"))

	t.Log(s.run(0, "mirror switch URL limitd --exact "+strings.Join(exact, " --exact ")))
	awaitAnswering(t, "limitd", proxies...)
	awaitEveryOutcome(t, "on limitd", services...)
	s.cluster.Leader().Kill()
	awaitEveryOutcome(t, "leader killed", services...)

	t.Log(s.run(0, "mirror switch URL redis"))
	awaitAnswering(t, "redis", proxies...)
	awaitEveryOutcome(t, "back on Redis", services...)
	rollOut(s.redis, s.redis, s.redis)
	awaitEveryOutcome(t, "without proxies", services...)

	for _, service := range services {
		service.stop()
		t.Logf("%s: %d requests", service.name, service.requests.Load())
	}
	for _, pattern := range exact {
		compareKeys(t, pattern, s.redis.client, control.client)
	}
}

func compareKeys(t *testing.T, pattern string, store, control framework.Client) {
	ctx := t.Context()
	keys := slices.Concat(store.Keys(ctx, pattern).Val(), control.Keys(ctx, pattern).Val())
	if len(keys) == 0 {
		t.Errorf("no key matches %s", pattern)
	}
	for _, key := range keys {
		got, want := store.Get(ctx, key).Val(), control.Get(ctx, key).Val()
		apart := store.TTL(ctx, key).Val() - control.TTL(ctx, key).Val()
		if got != want || apart.Abs() > 30*time.Second {
			t.Errorf("%s is %q, but %q in the control; the TTLs are %v apart", key, got, want, apart)
		}
	}
}
