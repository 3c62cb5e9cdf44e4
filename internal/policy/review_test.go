package policy

import (
	"strings"
	"testing"
)

func TestWarnings(t *testing.T) {
	for rule, want := range map[string]string{
		`limits = "1/1s", cost = 0`:                                 "cost: a cost of 0",
		`limits = "1/1s", when = {u = "free "}`:                     "a space at one end",
		`limits = "1/1s", when = {u = "ｆree"}`:                      `"\uff46ree" has`,
		`limits = "1/1s", when = {u = "Ann Lée"}`:                   "",
		`tier_by = "t", tiers = {"a\u200b" = "1/1s", default = []}`: "invisible",
		`limits = "1/1s", reset_on_success = true`:                  "callers share",
		`limits = "1/1s", reset_on_success = true, by = "u"`:        "",
		`limits = "0/1s", cost = 0`:                                 "",
		`tier_by = "t", tiers = {a = [], default = "a"}`:            "tiers: no tier",
		`tier_by = "t", tiers = {a = "1/1s", default = []}`:         "",
		`limits = "1/1s", rollout = 0.01`:                           "rollout: the rule has one key",
		`limits = "1/1s", rollout = 0.01, by = "u"`:                 "",
		`limits = "1/1s", when = {u = []}`:                          "when: no value of u",
		`limits = "1/1s", when = {path = "api/*"}`:                  "when: no value of path",
		`limits = "1/1s", when = {path = ["api/*", "*.js"]}`:        "",
	} {
		warnings := compile(t, "policy.p.attributes.path = 'path'\npolicy.p.rule = [{name = 'r', %s}]", rule).Warnings
		if len(warnings) != min(1, len(want)) || want != "" && (warnings[0].Line != 2 || !strings.Contains(warnings[0].Text(), want)) {
			t.Errorf("%s: %v", rule, warnings)
		}
	}
}

func TestWhichChangesLiftAnOverride(t *testing.T) {
	const format = `policy.p.rule = [{limits = "1/1s", %s}]` + "\n%s"
	old := compile(t, format, `name = "r", by = "u|v"`, "").Policies["p"]
	for change, want := range map[[2]string]bool{
		{`name = "r", by = "u|v", max_cost = 1`}:                       false,
		{`name = "r", by = "u"`}:                                       false,
		{`name = "r", by = "v"`}:                                       true,
		{`name = "r", by = ["u", "v"]`}:                                true,
		{`name = "s", by = "u|v"`}:                                     true,
		{`name = "r", by = "u|v", budget = "b"`}:                       true,
		{`name = "r", by = "u|v", mode = "shadow"`}:                    true,
		{`name = "r", by = "u|v"`, `policy.p.attributes.u = "secret"`}: true,
	} {
		next := compile(t, format, change[0], change[1]).Policies["p"]
		if got := old.Rekeyed(next) && old.Lifts(next, "r", `u="a b"`); got != want {
			t.Errorf("%s: lifted is %v", change, got)
		}
	}
	if !old.Rekeyed(nil) || !old.Lifts(nil, "r", "u=a") {
		t.Error("removing the policy lifts nothing")
	}
}

func TestOnErrorWarnsOfCallsThatNoTotalGets(t *testing.T) {
	for _, c := range []struct {
		onError, keys string
		warns         bool
	}{{"local", `keep = "9d"`, true}, {"open", `keep = "9d"`, true}, {"closed", `keep = "9d"`, false}, {"local", `notify = [80]`, false}} {
		warnings := compile(t, "[policy.p]\non_error = %q\nrule = [{name = 'r', limits = 'fixed:9/day', %s}]", c.onError, c.keys).Warnings
		warns := len(warnings) == 1 && warnings[0].Line == 2 && strings.Contains(warnings[0].Text(), "left out of the totals of rule r")
		if warns != c.warns || len(warnings) > 0 && !warns {
			t.Errorf("%s, %s: %v", c.onError, c.keys, warnings)
		}
	}
}

func TestOnExpiryWarnsIfNothingWaitsForACommit(t *testing.T) {
	for keys, warns := range map[string]bool{`limits = "9/1s"`: true, `limits = "concurrent:1"`: true, `limits = "9/1s", charge = "failure"`: false} {
		warnings := compile(t, "[policy.p]\non_expiry = 'charge'\nrule = [{name = 'r', %s}]", keys).Warnings
		if (len(warnings) == 1 && warnings[0].Line == 2) != warns {
			t.Errorf("%s: %v", keys, warnings)
		}
	}
}

func TestKeepWarnsOfUnitsInSeveralTotals(t *testing.T) {
	const both = `["fixed:300/day", "fixed:5000/month"]`
	for _, c := range []struct{ keys, advice string }{
		{`keep = "9d", limits = ` + both, `bill = "month"`},
		{`keep = "9d", tier_by = "t", tiers = {default = [], a = ` + both + `}`, `bill = "month"`},
		{`keep = "9d", limits = ["fixed:9/month,tz=Asia/Tokyo", "fixed:3/day"]`, `bill = "month,tz=Asia/Tokyo"`},
		{`keep = "9d", tier_by = "t", tiers = {default = "fixed:3/day", a = "fixed:9/month"}`, ""},
		{`keep = "9d", limits = ["5/1s", "fixed:9/1m", "fixed:99/month"]`, ""},
		{`notify = [80], limits = ` + both, ""},
	} {
		const rule = "policy.p.rule = [{name = 'r', %s}]"
		warnings := compile(t, rule, c.keys).Warnings
		if c.advice != "" {
			if len(warnings) != 1 || !strings.Contains(warnings[0].Text(), c.advice) {
				t.Errorf("%s: %v, want the advice %s", c.keys, warnings, c.advice)
			}
			warnings = compile(t, rule, c.keys+", "+c.advice).Warnings
		}
		if len(warnings) > 0 {
			t.Errorf("%s %s: %v", c.keys, c.advice, warnings)
		}
	}
}
