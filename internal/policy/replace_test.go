package policy

import (
	"fmt"
	"strings"
	"testing"
)

func TestReplaces(t *testing.T) {
	const text = `policy.p.rule = [
		{ name = "base", limits = "1/1s" },
		{ name = "vip", when = { plan = "vip" }, limits = "9/1s", replaces = "base" },
		{ name = "trial", when = { plan = "trial" }, limits = "9/1s", replaces = "base", mode = "shadow" }]`
	doc, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	var pl Plan
	for _, explain := range []bool{false, true} {
		for plan, want := range map[string]string{"vip": "vip ", "free": "base ", "trial": "base trial "} {
			got, err := "", pl.Make(doc.Policies["p"], Request{Attrs: []Attr{{[]byte("plan"), []byte(plan)}}, Explain: explain})
			for _, s := range pl.Steps {
				if s.Skipped == "" {
					got += s.Rule.Name + " "
				}
			}
			if err != nil || got != want {
				t.Errorf("%s: rules %q, %v", plan, got, err)
			}
		}
	}
	if _, err := Parse([]byte(strings.Replace(text, "base", "other", 1))); err == nil {
		t.Error("replaces accepts an unknown rule")
	}
}

func TestOnlyRulesThatLimitCountTowardsTheBound(t *testing.T) {
	var rules strings.Builder
	for i := range MaxMatched {
		fmt.Fprintf(&rules, `{name = "e%d", limits = "1/1s"}, {name = "s%[1]d", limits = "1/1s", mode = "shadow"},`, i)
	}
	doc := compile(t, `policy.p.rule = [%s {name = "vip", replaces = "e0"}, {name = "warn", limits = "1/1s", mode = "flag"}]`, &rules)
	steps := plan(t, doc, "u", "x").Steps
	if last := steps[len(steps)-1].Rule.Name; len(steps) != 2*MaxMatched || last != "warn" {
		t.Errorf("%d steps, of which the last is %s", len(steps), last)
	}
}
