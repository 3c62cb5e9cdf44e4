package engine

import (
	"testing"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
)

// A round skips the search for bans that the local pass has made, so it must notice any ban since then.
func TestABanBetweenTheLocalPassAndTheRound(t *testing.T) {
	const document = `policy.p.rule = {name = "r", by = "user", limits = "100/1h"}`
	for name, between := range map[string]struct {
		at     int64
		banned string
	}{
		"of another caller": {2, "user=bob"}, "later": {2, "user=ann"}, "at the time of the applied state": {1, "user=ann"}, "none": {},
	} {
		o, set := offline(0), setCall(document)
		o.Do(testStart, &set)
		o.command(testStart, request.NameBan, "p", "", "", "user=eve")
		other := checkCall(1, "user=carl")
		o.Do(testStart+1, &other)

		calls := []call.Call{checkCall(1, "user=ann")}
		if n := o.r.e.AnswerLocally(&Reader{}, calls, View{Now: testStart + 5, Leading: true}); n != 0 {
			t.Fatal("an admission was answered locally")
		}
		k := calls[0].Body.Check
		if between.banned != "" {
			o.command(testStart+between.at, request.NameBan, "p", "", "", between.banned)
		}
		found := &call.MatchOf(&k.Items[0]).Ban
		found.Reason = policy.Exempt // no search leaves this
		o.Do(testStart+10, &calls[0])
		if skips := found.Reason == policy.Exempt; skips != (between.banned == "") {
			t.Errorf("%s: the round skips the search: %v", name, skips)
		}
		if banned := k.Reason == policy.Banned; banned != (between.banned == "user=ann") || banned == k.Allowed {
			t.Errorf("%s: allowed %v, reason %v", name, k.Allowed, k.Reason)
		}
	}
}
