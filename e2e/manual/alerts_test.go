package e2e

import (
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const monitoringDir = "../deploy/monitoring/"

type alertRule struct {
	Alert, Expr string
	Annotations map[string]string
}

func alertRules(t *testing.T) []alertRule {
	var file struct{ Groups []struct{ Rules []alertRule } }
	if err := yaml.Unmarshal([]byte(readText(t, monitoringDir+"alerts.yml")), &file); err != nil || len(file.Groups) != 1 {
		t.Fatalf("alerts.yml: %d groups, %v", len(file.Groups), err)
	}
	return file.Groups[0].Rules
}

func TestEveryAlertHasARunbookAndATest(t *testing.T) {
	var entries []string
	for line := range strings.Lines(readText(t, "../docs/troubleshooting.md")) {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			entries = append(entries, "docs/troubleshooting.md#"+strings.Join(strings.Fields(strings.ToLower(title)), "-"))
		}
	}
	tests := readText(t, monitoringDir+"alerts_test.yml")
	for _, r := range alertRules(t) {
		if link := r.Annotations["runbook_url"]; !slices.Contains(entries, link) {
			t.Errorf("%s: broken link %q", r.Alert, link)
		}
		if !strings.Contains(tests, `"`+r.Alert+`"`) {
			t.Errorf("%s is not in alerts_test.yml", r.Alert)
		}
	}
}
