//go:build mirror

package mirror

import (
	"strings"
	"syscall"
	"testing"

	"limitd/e2e/framework"
)

func TestExactRefusesDoubtfulPatterns(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	limitd := s.cluster.Leader().Client
	framework.WantReply(t, s.startProxy().client, "OK", "MSET", "quota:ann", 1, "{quota:ann}:value", 1)
	framework.WantReply(t, limitd, "OK", "MSET", "quota:other", 7, "lock:other", 7)
	s.await(1, "no import from this address", "mirror status URL")
	refusal := s.run(2, "mirror switch URL limitd --exact quota:* --exact lock:*")
	for _, want := range []string{"only limitd has (2)", "add --exact '{quota:"} {
		if !strings.Contains(refusal, want) {
			t.Errorf("%q lacks %q", refusal, want)
		}
	}
	s.run(2, "import redis URL --match lock:* --replace --prune")
	framework.WantReply(t, limitd, "2", "EXISTS", "quota:other", "lock:other")
	s.await(0, "1 deleted", "mirror switch URL limitd --exact quota:* --force")
}

func TestExactWarnsIfNobodyIsLockedOut(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	framework.WantReply(t, s.startProxy().client, "OK", "SET", "quota:ann", 1, "EX", 3600)
	s.run(0, importQuotas)
	s.await(0, "Nothing speaks against", status)
	const finding = `no key in Redis matches --exact "lock:*"`
	s.says(2, toLimitd+" --exact lock:* --exact lock:*", finding)
	s.says(0, toLimitd+" --exact lock:* --exact quota:*", finding)
}

func TestExactCoversAQuietDatabase(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	redis, limitd := s.redis.client.Conn(), s.cluster.Leader().Client.Conn()
	redis.Select(t.Context(), 2)
	limitd.Select(t.Context(), 2)
	redis.Set(t.Context(), "quota", 8, 0)
	limitd.Set(t.Context(), "quota", 1, 0)
	s.startProxy()
	s.await(0, "databases [0 2]", "mirror switch URL limitd --exact quota")
	if got := limitd.Get(t.Context(), "quota").Val(); got != "8" {
		t.Errorf("the quota is %q", got)
	}
}

func TestWayBackWarnsOfLostCounts(t *testing.T) {
	for name, damage := range map[string][]any{"emptied": {"FLUSHALL"}, "failed call": {"SET", "quota", "text"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, redisServer, 1)
			proxy := s.startProxy()
			s.await(0, "", "mirror switch URL limitd")
			s.await(0, "Nothing speaks against a switch to redis", "mirror status URL")
			framework.WantReply(t, proxy.client, "OK", "SET", "quota", 7)
			s.awaitValue("quota", "7")
			framework.WantReply(t, s.redis.client, "OK", damage...)
			framework.WantReply(t, proxy.client, "8", "INCR", "quota")
			s.await(1, "1 of 1 keys", "mirror status URL")
			s.startProxy()
			proxy.Cmd.Process.Signal(syscall.SIGTERM) // the warning outlives a rollout
			s.await(0, "1 of 1 keys", "mirror switch URL redis")
			s.await(2, "Redis may have lost", "mirror switch URL limitd --exact quota --force")
			s.await(2, "Redis may have lost", "import redis URL --match quota --replace")
			framework.WantReply(t, s.cluster.Leader().Client, "8", "GET", "quota")
			s.await(0, "are accepted", "mirror switch URL redis --force")
			s.run(0, "import redis URL --match quota --replace")
		})
	}
}

func TestNoWayBackAfterTheFinish(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	first, last := s.startProxy(), s.startProxy()
	s.await(0, "", "mirror switch URL limitd")
	first.Cmd.Process.Signal(syscall.SIGTERM)
	s.await(1, "stay with limitd", "mirror status URL")
	last.Cmd.Process.Signal(syscall.SIGTERM)
	s.await(0, "the move is finished", "mirror status URL")
	s.run(2, "mirror switch URL redis")
	s.run(0, "mirror switch URL redis --force")
}
