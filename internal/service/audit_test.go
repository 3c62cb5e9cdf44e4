package service

import (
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
