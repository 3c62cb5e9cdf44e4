//go:build e2e

package frontend

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

func TestPolicyCommandsSayWhatHasNoEffect(t *testing.T) {
	t.Parallel()
	nd := framework.StartCluster(t, 1).Nodes[0]
	document := func(rule string) string {
		file := filepath.Join(t.TempDir(), "policies.toml")
		if err := os.WriteFile(file, []byte(`policy.api.rule = [{by = "u", limits = "9/1h", `+rule+`}]`), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	first, renamed := document(`name = "r"`), document(`name = "s", mode = "shadow"`)
	for _, step := range [][3]string{
		{"apply " + first, "version 1", ""},
		{"override api r u=a --limit 0/1d --ttl 1d", "OK\n", ""},
		{"override api r u=b --limit 0/1d --ttl 1d", "OK\n", ""},
		{"diff " + document(`name = "r", max_cost = 5`), "max_cost", ""},
		{"diff " + renamed, "policy.api.rule.s", "would lift 2 overrides of rule r of policy api"},
		{"apply " + renamed, "version 2", "lifted 2 overrides of rule r of policy api"},
		{"override api s u=a --limit 0/1d --ttl 1d --json", `"OK"`, "no effect while rule s is in shadow mode"},
		{"rollback 1", "version 3", "lifted 1 override of rule s of policy api"},
		{"check " + document(`name = "r", cost = 0`), "ok", ":1: warning: policy.api.rule[0].cost"},
	} {
		stdout, stderr, code := framework.RunCLI(t, strings.Fields("policy "+step[0]+" --addr "+nd.Addr)...)
		if code != 0 || !strings.Contains(stdout, step[1]) || !strings.Contains(stderr, step[2]) || step[2] == "" && stderr != "" {
			t.Errorf("%s: exit code %d\n%s%s", step[0], code, stdout, stderr)
		}
	}
}

func TestCommandsWarnOfBansAndCredits(t *testing.T) {
	t.Parallel()
	nd := framework.StartCluster(t, 1).Nodes[0]
	document := func(by, limit string) string {
		file := filepath.Join(t.TempDir(), "policies.toml")
		text := `policy.api = {attributes = {ip = "ip"}, rule = [{name = "q", by = "` + by + `", limits = "` + limit + `"}]}`
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	renamed := document("cust", "fixed:9/month")
	for _, step := range [][]string{
		{"policy apply " + document("customer", "fixed:9/month")},
		{"ban add api customer=mal --for forever"},
		{"ban add * customer=bob*", "the value of customer is literal"},
		{"ban add * ip=203.0.113.0/24"},
		{"ban remove * ip=203.0.113.4", "no such ban", "the ban on ip=203.0.113.0/24 under '*' still applies"},
		{"credit add api q customer=a --units 5 --expires forever"},
		{"credit add api q customer=b --units 7"},
		{"policy diff " + document("customer", "fixed:20/month")},
		{"policy diff " + document("customer", "9/1h"), "would strand 12 credits of 2 callers under rule q of policy api"},
		{"policy diff " + renamed, "would strand 2 bans on customer under policy api", "would strand 12 credits"},
		{"policy apply --merge " + renamed, "stranded 2 bans on customer", "stranded 12 credits"},
		{"ban add api cust=mal"},
		{"policy override api q cust=6.6.6.0/24 --limit 0/1d --ttl 1d", `cust is not declared as "ip"`},
		{"policy rollback 1", "lifted 1 override", "stranded 1 ban on cust under"},
	} {
		_, stderr, code := framework.RunCLI(t, strings.Fields(step[0]+" --addr "+nd.Addr)...)
		ok := code == 0 && strings.Count(stderr, "\n") == len(step)-1
		for _, warning := range step[1:] {
			ok = ok && strings.Contains(stderr, warning)
		}
		if !ok {
			t.Errorf("%s: exit code %d\n%swant the warnings %q", step[0], code, stderr, step[1:])
		}
	}
}
