package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPolicyCommandsSayWhatHasNoEffect(t *testing.T) {
	t.Parallel()
	nd := startCluster(t, 1).nodes[0]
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
		stdout, stderr, code := limitd(t, strings.Fields("policy "+step[0]+" --addr "+nd.resp)...)
		if code != 0 || !strings.Contains(stdout, step[1]) || !strings.Contains(stderr, step[2]) || step[2] == "" && stderr != "" {
			t.Errorf("%s: exit code %d\n%s%s", step[0], code, stdout, stderr)
		}
	}
}
