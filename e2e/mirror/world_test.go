//go:build mirror

package mirror

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/base/redisclient"
	"limitd/internal/proxy/mirror/board"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
)

var databases = []int{0, 2}

// world is the stores, the application and the faults of TestRandomSteps.
type world struct {
	*site
	random  *rand.Rand
	program string
	primary atomic.Pointer[endpoint] // to which the site's address for Redis leads
	proxies []endpoint
	clients map[key]framework.Client // by database and address

	// control gets every call. It loses what the answering store loses, because no mirror could prevent that.
	control framework.Client

	onLimitd           bool
	answered           bool // limitd has, since the operator last accepted the counts of Redis
	exactSwitches      int
	users              int
	approved, objected int
}

type key struct {
	db   int
	name string
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{random: rand.New(rand.NewPCG(seed, 0)), program: []string{redisServer, valkeyServer}[seed%2], clients: map[key]framework.Client{}}
	first := startOpenRedis(t, w.program)
	w.primary.Store(&first)
	w.site = startSiteWith(t, first, 3)
	w.url = "redis://" + nettest.Start(t, func(c net.Conn) {
		defer c.Close()
		if server, err := net.Dial("tcp", w.primary.Load().addr); err == nil {
			nettest.Join(c, server, nil, nil)
		}
	})
	w.control = startOpenRedis(t, w.program).client
	fill(t, first.client, "page:", 100, "cached")
	w.traffic(first)
	w.proxies = []endpoint{w.startProxy(), w.startProxy()}
	return w
}

func (w *world) in(db int, server framework.Client) framework.Client {
	k := key{db, server.Options().Addr}
	if _, ok := w.clients[k]; !ok {
		w.clients[k] = inDB(w.t, server, db)
	}
	return w.clients[k]
}

func (w *world) answering() framework.Client {
	if w.onLimitd {
		return w.cluster.Leader().Client
	}
	return w.redis.client
}

func (w *world) second() framework.Client {
	if w.onLimitd {
		return w.redis.client
	}
	return w.cluster.Leader().Client
}

func (w *world) eachKey(store framework.Client, pattern string, visit func(framework.Client, key)) {
	for _, db := range databases {
		c := w.in(db, store)
		c.Expect("0", "EXISTS ready")
		names, err := c.Keys(w.t.Context(), pattern).Result()
		testenv.Must(w.t, err)
		for _, name := range names {
			visit(c, key{db, name})
		}
	}
}

// counts returns the quotas and lockouts.
func (w *world) counts(store framework.Client) map[key]int {
	all := map[key]int{}
	for _, pattern := range []string{"quota:*", "lock:*"} {
		w.eachKey(store, pattern, func(c framework.Client, k key) {
			n, err := c.Get(w.t.Context(), k.name).Int()
			testenv.Must(w.t, err)
			all[k] = n
		})
	}
	return all
}

// resetControl gives the control the counts of the answering store.
func (w *world) resetControl() {
	framework.WantReply(w.t, w.control, "OK", "FLUSHALL")
	for k, n := range w.counts(w.answering()) {
		framework.WantReply(w.t, w.in(k.db, w.control), "OK", "SET", k.name, n, "EX", 86400)
	}
}

// charge counts as many libraries do: only the first call of a window sets the TTL.
func (w *world) charge(c framework.Client, name string, cost int64, window time.Duration) int64 {
	n, err := c.IncrBy(w.t.Context(), name, cost).Result()
	if err == nil && n == cost {
		err = c.PExpire(w.t.Context(), name, window).Err()
	}
	testenv.Must(w.t, err)
	return n
}

// calls has a few new users and some recent ones make calls. Earlier users stay idle.
func (w *world) calls(through ...endpoint) {
	w.users += 2
	for i := range 24 {
		db, user := databases[i%len(databases)], w.users-w.random.IntN(4)
		c, control := w.in(db, through[w.random.IntN(len(through))].client), w.in(db, w.control)
		quota, cost := fmt.Sprint("quota:", user), 1+w.random.Int64N(5)
		if got, want := w.charge(c, quota, cost, 24*time.Hour), w.charge(control, quota, cost, 24*time.Hour); got != want {
			w.t.Fatalf("%s is %d, but %d in the control", quota, got, want)
		}
		for range 3 { // some of these calls come just before the expiry
			w.charge(c, fmt.Sprint("blink:", user), 1, 2*time.Millisecond)
		}
		if i >= 20 {
			for _, store := range []framework.Client{c, control} {
				framework.WantReply(w.t, store, "OK", "SET", fmt.Sprint("lock:", user), 1, "EX", 86400)
			}
		}
	}
}

// traffic is calls, and a wait until the second store has them.
func (w *world) traffic(through ...endpoint) {
	w.calls(through...)
	for _, p := range w.proxies {
		for _, db := range databases {
			mark := fmt.Sprint(p.addr, w.users)
			framework.Eventually(w.t, time.Minute, "the queue is empty", func() bool {
				w.in(db, p.client).Set(w.t.Context(), storeKey+p.addr, mark, 0)
				return w.in(db, w.second()).Get(w.t.Context(), storeKey+p.addr).Val() == mark
			})
		}
	}
}

func (w *world) redisHasLostKeys() {
	if !w.onLimitd {
		w.resetControl()
	}
}

func (w *world) evictKeys() {
	w.t.Log("evict")
	left := len(w.counts(w.redis.client)) - 1 - w.random.IntN(4)
	evict(w.t, w.redis.client, func() (done bool) {
		n := 0
		w.eachKey(w.redis.client, "[ql][uo]*", func(framework.Client, key) { n++ })
		return n <= left
	})
	w.redisHasLostKeys()
}

func (w *world) flushRedis() {
	db := databases[w.random.IntN(len(databases))]
	w.t.Log("flush", db)
	framework.WantReply(w.t, w.in(db, w.redis.client), "OK", "FLUSHDB")
	w.redisHasLostKeys()
	w.awaitReports()
}

// failRedisOver promotes a replica that lacks the last calls.
func (w *world) failRedisOver() {
	w.t.Log("fail Redis over")
	old, replica := w.redis, startOpenRedis(w.t, w.program)
	framework.WantReply(w.t, replica.client, "OK", "REPLICAOF", "127.0.0.1", framework.PortOf(old.addr))
	framework.Eventually(w.t, time.Minute, "the replica", func() bool {
		return strings.Contains(replica.client.Info(w.t.Context(), "replication").Val(), "master_link_status:up")
	})
	framework.WantReply(w.t, replica.client, "OK", "REPLICAOF", "NO", "ONE")
	w.traffic(w.proxies...)
	w.redis = replica
	w.addDocumentedUser()
	w.primary.Store(&replica)
	old.Kill()
	clear(w.clients) // the proxies close their connections
	w.redisHasLostKeys()
}

func (w *world) killLeader() {
	w.t.Log("kill the leader")
	leader := w.cluster.Leader()
	leader.Kill()
	w.calls(w.proxies...)
	w.cluster.Start(leader)
	w.cluster.AwaitAllReady()
}

// killProxy kills a proxy that has queued calls, because the second store is frozen.
func (w *world) killProxy() {
	w.t.Log("kill a proxy")
	signal := func(sig syscall.Signal) {
		if w.onLimitd {
			w.redis.Cmd.Process.Signal(sig)
			return
		}
		for _, nd := range w.cluster.Nodes {
			nd.Cmd.Process.Signal(sig)
		}
	}
	signal(syscall.SIGSTOP)
	w.calls(w.proxies[0])
	w.proxies[0].Kill()
	signal(syscall.SIGCONT)
	w.proxies[0] = w.startProxy()
	framework.WantReply(w.t, w.redis.client, "1", "DEL", "limitd:mirror:proxies") // instead of waiting for board.Gone
	w.awaitReports()
}

func (w *world) bypass() {
	w.t.Log("bypass the proxies")
	w.traffic(endpoint{client: w.answering()})
}

// loseExpire leaves what a dropped EXPIRE would.
func (w *world) loseExpire() {
	w.t.Log("lose an EXPIRE")
	w.second().Persist(w.t.Context(), fmt.Sprint("quota:", w.users-w.random.IntN(4)))
	if !w.onLimitd && w.random.IntN(2) == 0 {
		framework.WantReply(w.t, w.second(), "", "INCR", "quota:expired")
	}
}

// restartProxies also makes them forget their drops, so that only the data can show those.
func (w *world) restartProxies() {
	w.t.Log("restart the proxies")
	for i, p := range w.proxies {
		w.proxies[i] = w.startProxy()
		p.Terminate()
	}
	w.awaitReports()
}

func (w *world) awaitReports() {
	o := w.redis.client.Options()
	client := redisclient.New(redisclient.Options{Addr: o.Addr, Dialer: o.Dialer, Username: o.Username, Password: o.Password, DB: o.DB})
	defer client.Close()
	framework.Eventually(w.t, time.Minute, "the proxies' reports", func() bool {
		all, _ := board.New(client).Proxies(w.t.Context())
		return len(slices.DeleteFunc(all, func(p board.Proxy) bool { return len(p.Rows) == 0 })) == len(w.proxies)
	})
}
