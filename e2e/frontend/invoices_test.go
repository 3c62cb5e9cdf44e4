//go:build e2e

package frontend

import (
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestTheGuidesExportHasTheLastMonthAndLateAdjustments(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/billing.md")
	found := regexp.MustCompile(`(?s)## Export invoices.*?\$ bin/limitd ([^\n]+)`).FindSubmatch(guide)
	if found == nil {
		t.Fatalf("the guide has no export: %v", err)
	}
	example, _ := filepath.Abs("../../examples/billing.toml")
	r, _ := startDev(t, "--clock", "manual", "--policy", example)
	run := func(command string) string {
		t.Helper()
		out, problem, code := framework.RunCLI(t, append(strings.Fields(command), "--addr", r.Options().Addr)...)
		if code != 0 {
			t.Fatalf("%s: %s%s", command, out, problem)
		}
		return out
	}
	year := time.Now().Year() + 1
	advanceTo := func(month time.Month, day int) {
		t.Helper()
		clock, err := r.Do(t.Context(), "RL.TIME").Slice()
		if err != nil {
			t.Fatal(err)
		}
		ms := time.Date(year, month, day, 0, 0, 0, 0, time.UTC).UnixMilli() - clock[0].(int64) - clock[1].(int64)
		err = r.Do(t.Context(), "RL.TIME", "ADVANCE", fmt.Sprint(ms, "ms")).Err()
		if err != nil {
			t.Fatal(err)
		}
	}
	exports := func(want ...string) {
		t.Helper()
		rows, err := csv.NewReader(strings.NewReader(run(string(found[1])))).ReadAll()
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, row := range rows[1:] {
			cell := func(name string) string { return row[slices.Index(rows[0], name)] }
			got = append(got, fmt.Sprintf("%s until %s: %s", cell("key"), cell("period_end")[5:10], cell("used")))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("the export has %q, want %q", got, want)
		}
	}

	advanceTo(time.March, 1)
	run("check api customer=a since=2026-01-01 --cost 900")
	run("check api customer=b since=2026-01-02 --cost 300")
	exports()

	advanceTo(time.April, 1)
	run("check api customer=a since=2026-01-01 --cost 40")
	exports("customer=a until 04-01: 900", "customer=b until 03-02: 300")

	advanceTo(time.June, 3)
	for _, customer := range []string{"a", "b"} {
		run(fmt.Sprintf("adjust api quota customer=%s --units -100 --id ticket-%[1]s --period %d-03-01", customer, year))
	}
	advanceTo(time.July, 1) // 91 days after the end of March
	exports("customer=a until 04-01: 800", "customer=a until 05-01: 40", "customer=b until 03-02: 200")
}

func TestCheckAndApplyWarnOfUnitsInSeveralTotals(t *testing.T) {
	t.Parallel()
	file := t.TempDir() + "/p.toml"
	err := os.WriteFile(file, []byte(`policy.api.rule = [{name = "q", by = "u", limits = ["fixed:300/day", "fixed:5000/month"], keep = "90d"}]`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	r, _ := startDev(t)
	for _, args := range [][]string{{"policy", "check", file}, {"policy", "apply", file, "--addr", r.Options().Addr}} {
		out, problem, code := framework.RunCLI(t, args...)
		if code != 0 || !strings.Contains(out+problem, "each unit is in the totals of day and month") {
			t.Errorf("%s exits with %d: %s%s", args, code, out, problem)
		}
	}
}
