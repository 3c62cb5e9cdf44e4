package sim

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"limitd/internal/base/osutil"
	"limitd/jepsen/invariant"
	"limitd/jepsen/workload"
)

const (
	countFrozenCalls  = "calls during which their proxy was frozen"
	countOutageStarts = "proxies that started without a leader"
	countHidden       = "proxied calls that were answered across a change of the leader"
	countRefused      = "proxied calls that were not charged"
	countInDoubt      = "proxied calls in doubt"
)

// callers are applications behind proxies. Each increments its own counters, so every reply is known in advance.
type callers struct {
	w       *world
	ctx     context.Context
	witness witness
	running sync.WaitGroup

	mu       sync.Mutex
	counters []*counter
}

// counter is a key, and what its caller has been told. It is not used after a call in doubt.
type counter struct {
	key     string
	value   int
	inDoubt bool
}

// caller is one client of a proxy.
type caller struct {
	*callers
	rng   *rand.Rand
	proxy *sidecar
	conn  net.Conn // nil: the next call connects
	in    *bufio.Reader
	own   [3]*counter
}

// startCallers starts each kind of application. finish stops them, and judges their counters on the healed cluster.
func (w *world) startCallers(busy *sidecar) (finish func()) {
	ctx, stop := context.WithCancel(context.Background())
	all := &callers{w: w, ctx: ctx, witness: witness{settled: map[string]time.Time{}}}
	watching, stopWatching := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() { all.witness.run(watching, w) })
	sparse, frozen := w.startProxy(sparseHost, false), w.startProxy(frozenHost, false)
	streams := uint64(0)
	start := func(proxy *sidecar, turn func(*caller)) {
		streams++
		c := &caller{callers: all, proxy: proxy, rng: rand.New(rand.NewPCG(w.seed, streamCallers+streams))}
		all.running.Go(func() {
			defer c.hangUp()
			for ctx.Err() == nil {
				turn(c)
			}
		})
	}
	start(busy, func(c *caller) { c.callAfter(between(c.rng, 0, 200*time.Millisecond)) })
	for range 12 { // they call at the same moment, and so form groups
		start(busy, func(c *caller) { c.callAfter(time.Until(time.Now().Truncate(2 * time.Second).Add(2 * time.Second))) })
	}
	start(busy, (*caller).callImpatiently)
	start(sparse, func(c *caller) { c.callAfter(between(c.rng, time.Second, 7*time.Second)) })
	start(frozen, (*caller).invoke)
	start(nil, (*caller).startAndCall)
	return func() {
		stop()
		all.running.Wait()
		stopWatching()
		watcher.Wait()
		sparse.stop()
		frozen.stop()
		time.Sleep(slowestRTO + lateMost) // for late copies
		all.checkCounters(busy)
	}
}

func (c *caller) callAfter(pause time.Duration) {
	if osutil.Sleep(c.ctx, pause); c.ctx.Err() == nil {
		c.call(0)
	}
}

// invoke freezes the proxy before a call, as AWS Lambda does, or during it.
func (c *caller) invoke() {
	freeze := between(c.rng, time.Second, []time.Duration{3, 3, 14}[c.rng.IntN(3)]*time.Second)
	if c.rng.IntN(3) == 0 {
		c.w.count(countFrozenCalls, 1)
		c.call(freeze)
	} else {
		c.proxy.freeze(freeze)
		c.callAfter(freeze)
	}
}

// startAndCall waits for a moment without a leader, starts a proxy, and makes a few calls through it.
func (c *caller) startAndCall() {
	if osutil.Sleep(c.ctx, between(c.rng, 0, time.Second)); c.w.leader() != nil {
		return
	}
	c.w.count(countOutageStarts, 1)
	c.proxy = c.w.startProxy(newHost, false)
	defer c.proxy.stop()
	defer c.hangUp()
	for i := range 3 {
		c.callAfter(between(c.rng, 0, time.Duration(i)*time.Second))
	}
}

func (c *caller) hangUp() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// call sends a pipeline of increments, and judges the replies. The proxy is frozen meanwhile, unless freeze is 0.
func (c *caller) call(freeze time.Duration) {
	var request []byte
	fresh := c.conn == nil
	if fresh {
		c.conn = c.proxy.connect()
		c.in = bufio.NewReader(c.conn)
		request = fmt.Appendf(nil, "SELECT %d\r\n", invariant.Database)
	}
	counters := c.own[:1+c.rng.IntN(len(c.own))]
	for i, k := range counters {
		if k == nil || k.inDoubt {
			counters[i] = c.newCounter()
		}
		request = fmt.Appendf(request, "INCR %s\r\n", counters[i].key)
	}
	sent, leader := time.Now(), c.w.leader()
	answered := time.Unix(0, c.proxy.answered.Load())
	bound := proxyTimeout + 5*time.Millisecond
	// A node may give its error before a freeze, and the proxy pass it on afterwards.
	mayFail := freeze > 0 && c.witness.objection(c.proxy, sent, answered) == ""
	c.conn.Write(request)
	if freeze > 0 {
		lead := between(c.rng, 0, 5*time.Millisecond)
		time.Sleep(lead)
		c.proxy.freeze(freeze)
		defer c.proxy.awaitThaw()
		bound += lead + freeze // a waiting proxy cannot tell when the freeze began, and counts it from its last pulse or the call
	}
	c.conn.SetReadDeadline(sent.Add(bound))
	if fresh {
		c.in.ReadString('\n') // if SELECT fails, all commands after it must
	}
	for _, k := range counters {
		reply, err := c.in.ReadString('\n')
		if err != nil {
			c.w.fail("P7: the proxy at %s gives no answer for %s after %s: %v", c.proxy.nic.host.addr, k.key, time.Since(sent), err)
			k.inDoubt = true
			c.hangUp()
			return
		}
		if strings.Contains(reply, "no node has answered the proxy") { // the session has ended
			defer c.hangUp()
		}
		if !c.judge(k, reply) {
			fault := c.witness.objection(c.proxy, sent, answered)
			mayFail = mayFail || fault == "" || (time.Since(sent) < fullWait+freeze && c.proxy.excuses.Add(-1) >= 0)
			if !mayFail {
				c.w.fail("P10: the proxy at %s fails %s after %s, although %s: %s", c.proxy.nic.host.addr, k.key, time.Since(sent), fault, reply)
			}
			continue
		}
		c.proxy.excuses.Store(0)
		c.proxy.answered.Store(sent.UnixNano())
		if freeze == 0 && c.w.leader() != leader {
			c.w.count(countHidden, 1)
		}
	}
}

// judge records the reply to an increment, and reports whether it is an answer.
func (c *caller) judge(k *counter, reply string) bool {
	c.w.count("checked by proxied counters", 1)
	switch code, _, _ := strings.Cut(reply, " "); code {
	case "-INDOUBT":
		c.w.count(countInDoubt, 1)
		k.inDoubt = true
	case "-CLUSTERDOWN", "-TRYAGAIN", "-LOADING", "-BUSY":
		c.w.count(countRefused, 1)
	case fmt.Sprintf(":%d\r\n", k.value+1):
		k.value++
		return true
	default:
		c.w.fail("miscounted: INCR %s gives %q after %d answered calls", k.key, reply, k.value)
	}
	return false
}

func (all *callers) newCounter() *counter {
	all.mu.Lock()
	defer all.mu.Unlock()
	k := &counter{key: fmt.Sprint("proxied:", len(all.counters))}
	all.counters = append(all.counters, k)
	return k
}

// checkCounters compares each counter with what its caller was told.
func (all *callers) checkCounters(through *sidecar) {
	conn := through.connect()
	defer conn.Close()
	session, command := workload.NewSession(conn), []string{"MGET"}
	for _, k := range all.counters {
		command = append(command, k.key)
	}
	session.Do("SELECT", strconv.Itoa(invariant.Database))
	reply, _, err := session.Do(append(command, "none")...)
	if err != nil {
		all.w.fail("the healed cluster does not give the counters: %v", err)
		return
	}
	for i, k := range all.counters {
		text, _ := reply.([]any)[i].(string)
		if got, _ := strconv.Atoi(text); got != k.value && (!k.inDoubt || got != k.value+1) {
			all.w.fail("miscounted: %+v ends at %d", *k, got)
		}
	}
}
