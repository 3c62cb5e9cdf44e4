//go:build shards

package shards

import (
	"encoding/json"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/base/shards"
	"limitd/internal/request"
)

// A redirected client asks any shard for the slots, while its call waits at the new one. If the answer lacks the new
// shard, the client may close that connection and send the call again.
func TestClientsThatGetAnOldMap(t *testing.T) {
	s := startSite(t)
	p, source := s.startProxy("--timeout", "15s"), s.shards[0]
	s.enable()
	s.split(source)
	drivers := map[string]driver{}
	for _, client := range []string{"Lettuce", "ioredis", "GLIDE"} {
		drivers[client] = startDriver(t, client, p.port, append(neededSettings[client], "crowd")...)
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	hitAll := func(want string) {
		calls.Wait()
		for client, d := range drivers {
			calls.Go(func() {
				if got := d.Ask("crowd", "hit", tags[1]+client); got != want {
					t.Errorf("%s: the counts are %s, want %s", client, got, want)
				}
			})
		}
	}
	hitAll("1")
	calls.Wait()

	// These are the steps of a split that stalls when only the source knows of the handover.
	added := s.startNodes()
	framework.Eventually(t, time.Minute, "the new cluster", func() bool {
		return added.Nodes[0].Client.Do(t.Context(), "RL.CLUSTER", "INIT", "TIME", source.readInfo().Now).Err() == nil
	})
	added.awaitHealthy()
	planned := source.readInfo().State.Next()
	planned.Step = shards.Planned
	planned.Shards = append(planned.Shards, shards.Shard{Addr: added.addr, Cluster: added.readInfo().Cluster})
	source.storeMap(planned, planned.Version-1)
	for _, sh := range s.shards[1:] {
		sh.storeMap(planned, request.AnyEarlier)
	}
	newPort := dial(t, p.addr(2), nil)
	framework.Eventually(t, time.Minute, "the new port", func() bool { return newPort.Ping(t.Context()).Err() == nil })
	source.storeMap(planned.HandOver(), planned.Version)

	hitAll("2")
	time.Sleep(6 * time.Second) // ioredis reads replies for 2 s after it has closed a connection
	s.run("shard", "split", "--addr", source.addr, "--to", added.addr)
	hitAll("3")
}

func (sh *shard) readInfo() (info shards.Info) {
	framework.Eventually(sh.T, time.Minute, "the shard's map", func() bool {
		text, _ := sh.Leader().Client.Do(sh.T.Context(), "RL.SHARD", "GET").Text()
		return json.Unmarshal([]byte(text), &info) == nil
	})
	return info
}

func (sh *shard) storeMap(m shards.Map, ifVersion int64) {
	text, _ := json.Marshal(m)
	if err := sh.Leader().Client.Do(sh.T.Context(), "RL.SHARD", "SET", ifVersion, text).Err(); err != nil {
		sh.T.Fatal(err)
	}
}
