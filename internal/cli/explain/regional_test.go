package explain

import (
	"strings"
	"testing"

	"limitd/internal/policy"
)

func TestRegionalExcess(t *testing.T) {
	doc, err := policy.Parse([]byte(`
policy.exact.rule = [{name = "r", limits = "log:100/1h"}]
policy.near = {regional = "25%", rule = [
  {name = "burst", limits = "60/1m,burst=22"},
  {name = "plans", tier_by = "plan", tiers = {pro = ["log:1000/1d"], default = ["log:10/1d"]}},
  {name = "grows", limits = "log:100/1m", adaptive = {signal = "s", max = 400}},
  {name = "locks", limits = "log:100/1h", block = "1h"},
  {name = "trial", limits = "log:100/1h", mode = "shadow"},
]}`))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = Regional(&out, doc, 3)
	const want = "POLICY RULE LIMIT SHARE LARGEST EXCESS exact r log:100/1h 0 0 near burst 60/1m,burst=22 5 15 near plans log:10/1d 2 6 " +
		"near plans log:1000/1d 250 750 near grows log:100/1m 100 300 near locks log:100/1h 0 0 The excess"
	if err != nil || !strings.HasPrefix(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("%v\n%s", err, out.String())
	}
}
