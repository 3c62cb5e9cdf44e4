//go:build shards

package shards

import (
	"fmt"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

var outageClients = []string{"go-redis", "ioredis", "redis-py", "redis-py8"}

// startTwo returns a site with two shards. Shard i has the keys with tags[2*i].
func startTwo(t *testing.T) *site {
	s := startSite(t)
	s.enable()
	s.split(s.shards[0]).awaitHealthy()
	return s
}

// launchProxy returns as soon as the first port listens. mode is --cluster or --sharded.
func (s *site) launchProxy(mode string, seeds []*shard, flags ...string) proxy {
	var addrs []string
	for _, sh := range seeds {
		addrs = append(addrs, sh.addr)
	}
	p := proxy{port: framework.ReserveLocal(s.t, maxShards)}
	p.Process = s.launch(append([]string{"proxy", mode, "--addr", strings.Join(addrs, ","), "--listen", p.addr(0)}, flags...)...)
	p.AwaitLog("proxying")
	return p
}

// awaitShard waits until a shard's own leader answers on its port.
func (p proxy) awaitShard(shard int) {
	p.T.Helper()
	port := dial(p.T, p.addr(shard), nil)
	framework.Eventually(p.T, time.Minute, fmt.Sprint("shard ", shard, " serves"), func() bool { return port.Exists(p.T.Context(), tags[2*shard]).Err() == nil })
}

// wantCount has each use of a client charge a key of its own.
func wantCount(t *testing.T, d driver, key string, want int) {
	t.Helper()
	for _, use := range d.Names() {
		if got := d.Ask(use, "hit", key+use); got != strconv.Itoa(want) {
			t.Errorf("%s, %s: got %s, want %d", key, use, got, want)
		}
	}
}

// wantQuickBusy checks that an application that fails open would keep its rate.
func wantQuickBusy(t *testing.T, d driver, key string) {
	t.Helper()
	const calls = 10
	for _, use := range d.Names() {
		d.Ask(use, "hit", key) // a new proxy first waits for an election
		began := time.Now()
		for range calls {
			if got := d.Ask(use, "hit", key); !strings.Contains(got, "BUSY no leader") && !strings.Contains(got, "EXECABORT") {
				t.Errorf("%s, %s: got %s", key, use, got)
				break
			}
		}
		if each := time.Since(began) / calls; each > 100*time.Millisecond {
			t.Errorf("%s, %s: a call takes %v", key, use, each)
		}
	}
}

// Each shard in turn gets worse, step by step. After each step, a proxy and its applications start.
func TestClientsStartBesideADeadShard(t *testing.T) {
	s := startTwo(t)
	for i, down := range s.shards {
		lost, healthy, count := tags[2*i], tags[2-2*i], 0
		running := s.launchProxy("--sharded", s.shards)
		running.awaitShard(i)
		old := map[string]driver{}
		for _, client := range outageClients {
			old[client] = startDriver(t, client, running.port)
			wantCount(t, old[client], lost+"before"+client, 1)
		}
		check := func(state string) {
			t.Run(fmt.Sprint("shard ", i, " ", state), func(t *testing.T) {
				p := s.launchProxy("--sharded", s.shards)
				defer p.Kill()
				for _, client := range outageClients {
					for j, d := range []driver{startDriver(t, client, p.port), old[client]} {
						wantCount(t, d, healthy+client, count+j+1)
						wantQuickBusy(t, d, lost+client)
					}
				}
				count += 2
				stranger := framework.Dial(t, p.addr(i))
				stranger.Expect("NOAUTH", "CLUSTER SLOTS")
				stranger.Expect("WRONGPASS", "AUTH wrong")
				dial(t, p.addr(i), nil).Expect("BUSY", "FLUSHALL")
			})
		}
		down.Nodes[1].Kill()
		down.Nodes[2].Kill()
		check("has no quorum")
		down.Nodes[0].Kill()
		check("is down")
		down.Start(down.Nodes[0])
		check("has a restarted survivor")
		down.wipe()
		s.run("cluster", "init", "--addr", down.addr)
		down.awaitHealthy()
		check("is empty")

		s.run("shard", "repair", "--addr", s.shards[1-i].addr, "--shards", "2")
		running.awaitShard(i)
		for client, d := range old {
			wantCount(t, d, lost+"after"+client, 1)
		}
	}
}

func TestEmptyShardCannotPassForUnsharded(t *testing.T) {
	s := startTwo(t)
	a, b := s.shards[0], s.shards[1]
	a.wipe()
	s.run("cluster", "init", "--addr", a.addr)
	a.awaitHealthy()
	p := s.launchProxy("--sharded", []*shard{a})
	if err := p.clusterClient().Incr(t.Context(), tags[3]).Err(); !strings.Contains(fmt.Sprint(err), "no shard map") {
		t.Errorf("a call on a key of shard 1 gets %v", err)
	}
	s.run("shard", "repair", "--addr", b.addr, "--shards", "2")
	p.awaitShard(0)
	p.awaitShard(1)
}

func TestOutageOfAllShardsIsBusy(t *testing.T) {
	s := startSite(t)
	s.enable()
	p := s.launchProxy("--sharded", s.shards)
	port, nodes := dial(t, p.addr(0), nil), s.shards[0].Nodes
	port.Expect("1", "INCR k")
	nodes[2].Kill()
	for i, want := range []string{"BUSY no leader is known", "BUSY no node has answered"} {
		nodes[i].Kill()
		framework.Eventually(t, time.Minute, want, func() bool { return strings.HasPrefix(fmt.Sprint(port.Incr(t.Context(), "k").Err()), want) })
	}
}

func TestSeedsOfAnyShards(t *testing.T) {
	s := startTwo(t)
	counters := &framework.Counters{T: t}
	defer counters.Stop()
	for _, mode := range []string{"--cluster", "--sharded"} {
		// The seeds hang, so that the client connects before the proxy has the map.
		s.shards[1].signalAll(syscall.SIGSTOP)
		p := s.launchProxy(mode, s.shards[1:], "--timeout", "20s")
		time.AfterFunc(2*time.Second, func() { s.shards[1].signalAll(syscall.SIGCONT) })
		wantCount(t, startDriver(t, "redis-py", p.port), tags[0]+"early"+mode, 1)
	}
	s.shards[1].awaitHealthy()
	for _, mode := range []string{"--cluster", "--sharded"} {
		countWith(counters, mode, startDriver(t, "go-redis", s.launchProxy(mode, s.shards).port))
	}
	for _, sh := range s.shards {
		counters.AwaitProgress()
		follower := sh.Others(sh.Leader())[0]
		follower.Kill()
		for range 3 {
			counters.AwaitProgress()
		}
		sh.Start(follower)
		sh.awaitHealthy()
	}
}

func (sh *shard) signalAll(sig syscall.Signal) {
	for _, nd := range sh.Nodes {
		_ = nd.Cmd.Process.Signal(sig) // the test may have ended
	}
}
