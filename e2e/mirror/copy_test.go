//go:build mirror

package mirror

import (
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// The switch overtakes a write or a deletion that an import has already sent.
func TestLateImportChangesNothing(t *testing.T) {
	for name, command := range map[string][]any{
		"string":     {"SET", "quota", 1},
		"collection": {"HSET", "quota", "n", 1},
		"deletion":   {"DEL", "quota"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, redisServer, 1)
			framework.WantReply(t, s.startProxy().client, "OK", "SET", "same", 1)
			framework.WantReply(t, s.redis.client, "", command...)
			framework.WantReply(t, s.cluster.Leader().Client, "OK", "SET", "quota", 5)
			var switched sync.WaitGroup
			switched.Add(1)
			var held framework.Output
			relayed := *s
			relayed.nodes = framework.StartRelay(t, s.nodes, nil, func(sent string) {
				if strings.Contains(sent, "FENCE") {
					held.Write([]byte(sent))
					switched.Wait()
				}
			})
			late := relayed.launch("import redis URL --match quota --match same --replace --prune")
			framework.Eventually(t, time.Minute, "the import writes", func() bool { return held.String() != "" })
			s.await(0, "", "mirror switch URL limitd --force")
			switched.Done()
			if late.Wait(time.Minute) != 2 || !strings.Contains(late.Out.String(), "a switch of the mirror") {
				t.Error("the import has not reported the switch")
			}
			framework.WantReply(t, s.cluster.Leader().Client, "5", "GET", "quota")
		})
	}
}

// docs/migrate.md says that about this many keys fit into the pause.
func TestTwentyThousandExactKeys(t *testing.T) {
	for kind, write := range map[string]string{"strings": "'SET', key, i", "hashes": "'HSET', key, 'n', i"} {
		t.Run(kind, func(t *testing.T) {
			s := startSite(t, redisServer, 3)
			proxy := s.startProxy()
			framework.WantReply(t, s.redis.client, "1", "EVAL",
				"for i = 1, 20000 do local key = 'quota:' .. i redis.call("+write+") redis.call('EXPIRE', key, 3600) end return 1", 0)
			s.await(1, "no import", "mirror status URL")
			began := time.Now()
			s.run(0, "import redis URL --match quota:*")
			t.Log("the import took", time.Since(began))
			began = time.Now()
			output, code := s.try("mirror switch URL limitd --exact quota:*")
			switch {
			case code == 0 && strings.Contains(output, "20000 keys are exact"):
				t.Log(output)
				awaitAnswering(t, "limitd", proxy)
			case strings.Contains(output, "the pause allows"), strings.Contains(output, "the pause has ended"):
				framework.FailUnlessStalled(t, began, "%s", output)
				awaitAnswering(t, "redis", proxy)
			default:
				t.Error(output)
			}
		})
	}
}

// Each connection that tried the silent node first would wait for as long as the whole pause.
func TestSwitchPassesASilentFirstNode(t *testing.T) {
	s := startSite(t, redisServer, 3)
	s.cluster.MakeLeader(s.cluster.Nodes[1])
	s.cluster.Nodes[0].Cmd.Process.Signal(syscall.SIGSTOP)
	proxy := s.startProxy()
	framework.WantReply(t, s.redis.client, "OK", "MSET", "imported", 1, "exact", 2)
	s.run(0, "import redis URL --match imported")
	s.await(0, "", "mirror switch URL limitd --force --exact exact")
	awaitAnswering(t, "limitd", proxy)
	framework.WantReply(t, proxy.client, "[1 2]", "MGET", "imported", "exact")
}

func TestImportBringsNoDeletedKeyBack(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	fill(t, s.redis.client, "quota:", 2, 5)
	s.startProxy()
	relayed := *s
	relayed.nodes = framework.StartRelay(t, s.nodes, nil, func(sent string) {
		if strings.Contains(sent, "FENCE") {
			s.redis.client.Del(t.Context(), "quota:1")
		}
	})
	relayed.run(0, importQuotas)
	framework.WantReply(t, s.cluster.Leader().Client, "[quota:2]", "KEYS", "quota:*")
}

// Calls arrive in both stores between the import's read and its write. The bucket's is within the report's tolerance.
func TestImportCopiesARacedKeyAgain(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	limitd := s.cluster.Leader().Client
	fill(t, s.redis.client, "quota:", 2, 5)
	framework.WantReply(t, s.redis.client, "1", "HSET", "quota:bucket", "tokens", 100)
	s.startProxy()
	var races atomic.Int32
	relayed := *s
	relayed.nodes = framework.StartRelay(t, s.nodes, nil, func(sent string) {
		if !strings.Contains(sent, "FENCE") || races.Add(1) > 2 {
			return
		}
		for _, store := range []framework.Client{s.redis.client, limitd} {
			store.IncrBy(t.Context(), "quota:1", 10)
			store.HIncrBy(t.Context(), "quota:bucket", "tokens", -1)
		}
	})
	if output := relayed.run(0, importQuotas+" --json"); !strings.Contains(output, `"matched": 3`) {
		t.Errorf("each key must count once:\n%s", output)
	}
	framework.WantReply(t, limitd, "[25 5]", "MGET", "quota:1", "quota:2")
	framework.WantReply(t, limitd, "98", "HGET", "quota:bucket", "tokens")
}

// After going back, Redis evicts a key that the import has just written, and a call then starts it again.
func TestSecondCopyKeepsACountThatRedisHasLost(t *testing.T) {
	t.Parallel()
	s := startSite(t, redisServer, 1)
	limitd := s.cluster.Leader().Client
	fill(t, s.redis.client, "quota:", 1, 5000)
	s.startProxy()
	s.await(0, "", toLimitd+" --exact quota:*")
	s.run(0, toRedis)
	framework.WantReply(t, s.redis.client, "5700", "INCRBY", "quota:1", 700)
	var written, evicted atomic.Bool
	relayed := *s
	relayed.nodes = framework.StartRelay(t, s.nodes, nil, func(sent string) {
		if strings.Contains(sent, "FENCE") {
			written.Store(true)
		} else if written.Load() && strings.Contains(sent, "TYPE") && !evicted.Swap(true) {
			s.redis.client.Set(t.Context(), "quota:1", 1, time.Hour)
			limitd.Incr(t.Context(), "quota:1")
		}
	})
	relayed.run(0, importQuotas)
	framework.WantReply(t, limitd, "5701", "GET", "quota:1")
}
