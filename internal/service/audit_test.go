package service

import (
	"cmp"
	"log/slog"
	"strings"
	"testing"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

func TestAuditHoldsNoMisplacedSecret(t *testing.T) {
	var log strings.Builder
	s := New(Config{Log: slog.New(slog.NewTextHandler(&log, nil))}, testnode.New(t, nil).Follower, nil)
	const document = `policy.api = {attributes = {key = "secret", ip = "ip"}, rule = [{name = "r", by = ["key", "ip"], limits = "1/1s"}]}`
	if _, err := s.SetPolicies(auth.Anyone, []byte(document), AnyVersion, ""); err != nil {
		t.Fatal(err)
	}
	const secret = "hunter2"
	caller := func(ip string) []policy.Attr {
		return []policy.Attr{{Name: []byte("key"), Value: []byte(secret)}, {Name: []byte("ip"), Value: []byte(ip)}}
	}
	ban := []string{"0/1d"}
	for i, call := range []limiter.Call{
		ResetCall("api", secret, nil), ResetCall(secret, "", nil), ResetCall("api", "", caller(secret)),
		ResetCall("api", "", []policy.Attr{{Name: []byte(secret)}}), // base64 ends in =
		OverrideCall("api", secret, nil, ban, "1d"), OverrideCall("api", "r", caller("::1"), ban, secret),
		OverrideCall("api", "r", caller("::1"), []string{"0/1d", "key=" + secret}, "1d"),
	} {
		log.Reset()
		_, err := s.Run(auth.Anyone, call)
		if err == nil || strings.Contains(err.Error()+log.String(), secret) || !strings.Contains(log.String(), "result=error") {
			t.Errorf("command %d: %v, logged %s", i, err, &log)
		}
	}
	s.Run(auth.Anyone, OverrideCall("api", "r", caller("::1"), ban, "1d"))
	if want := `ip=::/64" limits=0/1d ttl=1d result=ok`; !strings.Contains(log.String(), want) || !strings.Contains(log.String(), `rule=r caller="key=sha256:f52f`) {
		t.Errorf("logged %s", &log)
	}
}

func TestAuditSaysWhatChangedNothing(t *testing.T) {
	var log strings.Builder
	s, u := New(Config{MaxKey: 100, Log: slog.New(slog.NewTextHandler(&log, nil))}, testnode.New(t, nil).Follower, nil), auth.Anyone
	const document = `policy.api.rule = [{name = "q", by = "c", limits = "fixed:9/month"}]`
	const caller, hold = `policy=api rule=q caller="c=a"`, "AAAAAAAAAABo"
	who := callerOf("api", "q", "c=a")
	for _, step := range []struct {
		do            func()
		first, second string
	}{
		{func() { s.SetPolicies(u, []byte(document), AnyVersion, "") }, "version=1 result=ok", "version=1 result=unchanged"},
		{func() { s.RollBack(u, 1) }, "to=1 version=1 result=unchanged", ""},
		{func() { s.AddCredit(u, who, 5, "1d", "pay-1", "") }, caller + " id=pay-1 units=5 ttl=1d result=ok", "id=pay-1 units=5 ttl=1d result=unchanged"},
		{func() { s.AddCredit(u, who, 6, "1d", "pay-1", "") }, "id=pay-1 units=6 ttl=1d result=error", ""},
		{func() { s.RevokeCredit(u, who, "pay-1", "") }, "id=pay-1 units=5 result=ok", "id=pay-1 units=0 result=unchanged"},
		{func() { s.RevokeCredit(u, who, "other", "") }, caller + " id=other units=0 result=unchanged", ""},
		{func() { s.Ban(u, "api", who.Attrs[0], "forever", "") }, "result=ok", ""},
		{func() { s.Unban(u, "api", who.Attrs[0], "") }, `removed=1 policy=api caller="c=a" result=ok`, `removed=0 policy=api caller="c=a" result=unchanged`},
		{func() { s.Override(u, who, []string{"1/1s"}, "forever", "") }, "result=ok", ""},
		{func() { s.Override(u, who, []string{""}, "forever", "") }, "result=error", ""},
		{func() { s.Override(u, who, nil, "", "") }, "result=ok", "result=unchanged"},
		{func() { s.Run(u, NotedResetCall(who, "why")) }, caller + " result=unchanged", ""},
		{func() { s.CancelHold(u, who, hold, "") }, "id=" + hold + " result=unchanged", ""},
		{func() { s.CancelHoldOfKey(u, 0, []byte("k"), hold, "") }, "key=k id=" + hold + " result=unchanged", ""},
	} {
		for _, want := range []string{step.first, cmp.Or(step.second, step.first)} {
			log.Reset()
			step.do()
			if !strings.Contains(log.String(), want) || strings.Count(log.String(), "\n") != 1 {
				t.Errorf("logged %s, want %s", &log, want)
			}
		}
	}
	if g, err := s.AddCredit(u, who, 1, "", "", ""); err != nil || !strings.Contains(log.String(), "id="+g.ID+" units=1") {
		t.Errorf("a made-up ID %q: %v, logged %s", g.ID, err, &log)
	}
}
