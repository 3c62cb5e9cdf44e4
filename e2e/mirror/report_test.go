//go:build mirror

package mirror

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/cli/mirrorctl"
	"limitd/internal/testutil/testenv"
)

func TestReportRevealsABypass(t *testing.T) {
	for application, program := range map[string]string{"flask": redisServer, "express": valkeyServer} {
		t.Run(application, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, program, 1)
			instances := []instance{startInstance(t, application, s.startProxy()), startInstance(t, application, s.startProxy())}
			use := func(user string) {
				for n := range 300 {
					instances[n%len(instances)].get(fmt.Sprint("/quota/", user, n/30))
				}
			}
			use("ann")
			s.try(importAll) // only this application's patterns match
			s.await(0, "Nothing speaks against", "mirror status URL")

			instances = append(instances, startInstance(t, application, s.redis))
			use("bob")
			use("eve")
			s.await(1, "have a lower count", "mirror status URL")
			t.Log(s.await(1, "the averages differ", "mirror status URL"))
		})
	}
}

func TestReportRevealsAMissingCommand(t *testing.T) {
	for name, command := range map[string][]any{
		"plain":  {"PFADD", "visitors", "ann"},
		"script": {"EVAL", "return redis.call('PFADD', KEYS[1], 'ann')", 1, "visitors"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, valkeyServer, 1)
			proxy := s.startProxy()
			framework.WantReply(t, proxy.client, "1", command...)
			t.Log(s.await(1, "does not work in limitd", "mirror status URL"))
			var report mirrorctl.Report
			err := json.Unmarshal([]byte(s.run(1, "mirror status URL --json")), &report)
			if err != nil || !strings.Contains(strings.ToUpper(fmt.Sprint(report.Objections)), "PFADD") {
				t.Errorf("the objections do not name the command: %v, %v", report.Objections, err)
			}
			s.run(2, "mirror switch URL limitd")
			framework.WantReply(t, proxy.client, "redis", "GET", storeKey)
		})
	}
}

func TestReportRevealsAWatchThatLimitdRefuses(t *testing.T) {
	t.Parallel()
	s := startSite(t, valkeyServer, 1)
	proxy := s.startProxy()
	var keys []string
	for i := range 10_001 {
		keys = append(keys, fmt.Sprint("second:", i))
	}
	watch := func() error { return proxy.client.Watch(t.Context(), func(*redis.Tx) error { return nil }, keys...) }
	testenv.Must(t, watch())
	s.await(1, "WATCH does not work in limitd", status)
	s.says(2, toLimitd, "WATCH")
	s.await(0, "", toLimitd+" --force")
	if watch() == nil {
		t.Fatal("limitd accepts the command")
	}
	s.await(1, "WATCH: clients got 1 refusals", status)
}
