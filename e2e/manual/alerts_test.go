package manual

import (
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
)

func TestEveryAlertHasARunbookAndATest(t *testing.T) {
	var entries []string
	for line := range strings.Lines(framework.ReadText(t, "../../docs/troubleshooting.md")) {
		if title, ok := strings.CutPrefix(line, "## "); ok {
			entries = append(entries, "docs/troubleshooting.md#"+strings.Join(strings.Fields(strings.ToLower(title)), "-"))
		}
	}
	tests := framework.ReadText(t, pages.MonitoringDir+"alerts_test.yml")
	for _, r := range pages.AlertRules(t) {
		if link := r.Annotations["runbook_url"]; !slices.Contains(entries, link) {
			t.Errorf("%s: broken link %q", r.Alert, link)
		}
		if !strings.Contains(tests, `"`+r.Alert+`"`) {
			t.Errorf("%s is not in alerts_test.yml", r.Alert)
		}
	}
}
