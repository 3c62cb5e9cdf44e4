package pages

import (
	"testing"

	"go.yaml.in/yaml/v3"

	"limitd/e2e/framework"
)

// MonitoringDir is the directory of the alert rules and the dashboard.
const MonitoringDir = "../../deploy/monitoring/"

// AlertRule is a Prometheus alert. Its annotations link to a runbook in the manual.
type AlertRule struct {
	Alert, Expr string
	Annotations map[string]string
}

// AlertRules returns the rules of alerts.yml.
func AlertRules(t *testing.T) []AlertRule {
	var file struct{ Groups []struct{ Rules []AlertRule } }
	if err := yaml.Unmarshal([]byte(framework.ReadText(t, MonitoringDir+"alerts.yml")), &file); err != nil || len(file.Groups) != 1 {
		t.Fatalf("alerts.yml: %d groups, %v", len(file.Groups), err)
	}
	return file.Groups[0].Rules
}
