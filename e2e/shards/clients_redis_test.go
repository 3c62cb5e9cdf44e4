//go:build shards

package shards

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/base/shards"
	"limitd/internal/testutil/testenv"
)

// redisMaster is a node of a real Redis Cluster.
type redisMaster struct {
	*framework.Process
	client    framework.Client
	port, bus int
}

func startRedisMaster(t *testing.T) redisMaster {
	ports := framework.ReservePorts(t, 2)
	m := redisMaster{client: dial(t, framework.Addr(ports[0]), nil), port: ports[0], bus: ports[1]}
	m.Process = framework.LaunchProgram(t, testenv.Program(t, "redis-server-8.8"), nil, t.TempDir(), "redis",
		"--bind", "127.0.0.1", "--port", strconv.Itoa(m.port), "--save", "", "--requirepass", password,
		"--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(m.bus), "--cluster-announce-ip", "127.0.0.1")
	m.AwaitLog("Ready to accept")
	return m
}

// await repeats a command until it succeeds.
func (m redisMaster) await(args ...any) {
	m.T.Helper()
	framework.Eventually(m.T, time.Minute, "Redis accepts the command", func() bool { return m.client.Do(m.T.Context(), args...).Err() == nil })
}

// This is the control for neededSettings and followsNoRedirect. If a client stops failing here, remove its exception.
func TestClientsFailLikewiseOnRedisCluster(t *testing.T) {
	old, added := startRedisMaster(t), startRedisMaster(t)
	staying, moving := tags[0], tags[3]
	old.await("CLUSTER", "ADDSLOTSRANGE", 0, shards.Slots-1)
	old.await("EXISTS", staying)
	lettuce, jedis, glide := startDriver(t, "Lettuce6", old.port), startDriver(t, "Jedis", old.port), startDriver(t, "GLIDE", old.port)
	wantError := func(d driver, use, key, text string) {
		t.Helper()
		if got := d.Ask(use, "hit", key); !strings.Contains(got, text) {
			t.Errorf("%s: got %s, want the error %q", use, got, text)
		}
	}

	old.await("CLUSTER", "MEET", "127.0.0.1", added.port, added.bus)
	slot, id := shards.Slot([]byte(moving)), added.client.ClusterMyID(t.Context()).Val()
	added.await("CLUSTER", "SETSLOT", slot, "IMPORTING", old.client.ClusterMyID(t.Context()).Val())
	added.await("CLUSTER", "SETSLOT", slot, "NODE", id)
	old.await("CLUSTER", "SETSLOT", slot, "NODE", id)
	added.await("EXISTS", moving)
	wantError(lettuce, "incr", moving, "not known in the cluster view")
	wantError(jedis, "pipeline", moving, "JedisMovedDataException")

	// Redis pauses writes like this in a planned failover, and at the end of an atomic slot migration.
	framework.Eventually(t, time.Minute, "GLIDE counts", func() bool { return !strings.HasPrefix(glide.Ask("multi", "hit", staying), "error") })
	old.await("CLIENT", "PAUSE", 2000, "WRITE")
	wantError(glide, "multi", staying, "timed out")
}

// This is the control for TestClientsStartBesideADeadShard, and the source of what docs/clients-reference.md says of Redis.
func TestClientsBesideADeadMasterOfRedisCluster(t *testing.T) {
	var all []redisMaster
	for i, slots := range [][2]int{{0, 8191}, {8192, 12287}, {12288, 16383}} {
		all = append(all, startRedisMaster(t))
		all[i].await("CONFIG", "SET", "cluster-require-full-coverage", "no", "cluster-node-timeout", 2000)
		all[i].await("CLUSTER", "ADDSLOTSRANGE", slots[0], slots[1])
		all[i].await("CLUSTER", "MEET", "127.0.0.1", all[0].port, all[0].bus)
	}
	awaitInfo := func(masters []redisMaster, line string) {
		for _, m := range masters {
			framework.Eventually(t, time.Minute, line, func() bool {
				info := m.client.ClusterInfo(t.Context()).Val()
				return strings.Contains(info, line) && strings.Contains(info, "cluster_state:ok")
			})
		}
	}
	awaitInfo(all, "cluster_slots_ok:16384")
	all[0].Kill()
	awaitInfo(all[1:], "cluster_slots_fail:8192")
	for _, client := range outageClients {
		t.Run(client, func(t *testing.T) {
			if got := startDriver(t, client, all[1].port).Ask("multi", "hit", tags[2]+client); got != "1" {
				t.Errorf("with the address of a healthy master: %s", got)
			}
		})
	}
}
