package limiter

import (
	"testing"

	"limitd/algo"
	"limitd/fsm"
)

// Even a value that is the default is text that an older member cannot read.
func TestGatewaySyntaxNeedsLevel4(t *testing.T) {
	const rule = "rule = [{name = 'r', by = 'user', limits = '1/1s'}]\n"
	staged, err := algo.Parse("leaky:1/1s,burst=1")
	if err != nil {
		t.Fatal(err)
	}
	for level, want := range map[int32]Status{fsm.VersionOperations - 1: NeedsUpgrade, fsm.VersionOperations: OK} {
		f := newFake()
		f.version.Store(level)
		l := f.limiter(t, nil)
		set := func(text string) Call { return commandCall(CommandPolicySet, "[policy.p]\n"+text, "test", "") }
		if c := ask(l, set(rule)); c.Status != OK {
			t.Fatal(c.ErrorText())
		}
		for name, call := range map[string]Call{
			"prefix":   set(rule + "attributes = {ip = 'ip/64'}"),
			"query":    set(rule + "request_query = {}"),
			"limits":   set("rule = [{name = 'r', by = 'user', limits = 'leaky:1/1s,burst=1'}]"),
			"tiers":    set("rule = [{name = 'r', by = 'user', tier_by = 'plan', tiers = {default = [], pro = 'leaky:1/1s,burst=2'}}]"),
			"override": commandCall(CommandOverride, "p", "r", "1h", "leaky:1/1s,burst=1", "user=a"),
			"take":     {Op: Take, Key: []byte("k"), Limit: staged, Cost: 1},
		} {
			if c := ask(l, call); c.Status != want {
				t.Errorf("%s at level %d: status %v, want %v", name, level, c.Status, want)
			}
		}
	}
}
