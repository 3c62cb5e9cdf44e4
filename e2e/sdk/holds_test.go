//go:build sdk

package sdk

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/sdktest"
)

// holdTable returns the rows of "How a hold ends", without the table's heading and outer bars.
func holdTable(t *testing.T) []string {
	_, section, _ := strings.Cut(framework.ReadText(t, "../../docs/sdk-reference.md"), "\n## How a hold ends\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var rows []string
	for line := range strings.Lines(section) {
		if strings.HasPrefix(line, "| ") {
			rows = append(rows, strings.Trim(line, "| \n"))
		}
	}
	if len(rows) < 2 {
		t.Fatal(`docs/sdk-reference.md has no table under "How a hold ends"`)
	}
	return rows[1:]
}

func TestSDKScenariosPlayEachRowOfTheHoldTable(t *testing.T) {
	rows := holdTable(t)
	played := map[string]bool{}
	for _, raw := range sdktest.ReadScenarios(t, "../..") {
		var scenario sdktest.Scenario
		if err := json.Unmarshal(raw, &scenario); err != nil {
			t.Fatal(err)
		}
		played[scenario.Row] = true
		if scenario.Row != "" && !slices.Contains(rows, scenario.Row) {
			t.Errorf("the scenario %q plays a row that docs/sdk-reference.md lacks: %s", scenario.Name, scenario.Row)
		}
	}
	for _, row := range rows {
		if !played[row] {
			t.Errorf("no scenario in sdk/scenarios.json has this row of docs/sdk-reference.md: %s", row)
		}
	}
}
