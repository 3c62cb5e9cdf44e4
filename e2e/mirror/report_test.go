//go:build mirror

package mirror

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/internal/cli/mirrorctl"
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
			s.await(0, "Nothing speaks against", "mirror status URL")

			instances = append(instances, startInstance(t, application, s.redis))
			use("bob")
			use("eve")
			s.await(1, "connections bypass the proxies", "mirror status URL")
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
			framework.WantReply(t, proxy.client, "redis", "GET", "store")
		})
	}
}
