package sim

import (
	"bufio"
	"bytes"
	"fmt"
	"regexp"
	"sync"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/testutil/memnet"
	"limitd/jepsen/invariant"
)

const countGaveUp = "proxied calls whose client gave up"

// leavers are the keys of the calls whose clients have hung up, each with its time.
type leavers struct{ sync.Map }

var counterKey = regexp.MustCompile(`proxied:\d+`)

// check fails the run if a proxy's request has such a call.
func (l *leavers) check(w *world, request []byte) {
	if !bytes.Contains(request, []byte("INCR\r\n")) {
		return
	}
	for _, key := range counterKey.FindAll(request, -1) {
		if left, ok := l.Load(string(key)); ok && time.Now().After(left.(time.Time)) {
			w.fail("P10: a proxy sends %s, whose client gave up %s ago", key, time.Since(left.(time.Time)))
		}
	}
}

// callImpatiently makes a call with a short timeout, and hangs up if that passes. Other callers then inherit its slot.
func (c *caller) callImpatiently() {
	osutil.Sleep(c.ctx, between(c.rng, 0, 300*time.Millisecond))
	if c.own[0] == nil || c.own[0].inDoubt {
		c.own[0] = c.newCounter()
	}
	k := c.own[0]
	ask := func(command ...any) (string, error) {
		fmt.Fprintln(c.conn, command...)
		c.conn.SetReadDeadline(time.Now().Add(between(c.rng, 15*time.Millisecond, 250*time.Millisecond)))
		return c.in.ReadString('\n')
	}
	if c.conn == nil {
		client, server := memnet.Pipe() // unlike net.Pipe, it shows that its peer has hung up
		c.proxy.listener.Offer(server)
		c.conn, c.in = client, bufio.NewReader(client)
		if reply, _ := ask("SELECT", invariant.Database); reply != "+OK\r\n" {
			c.hangUp()
			return
		}
	}
	reply, err := ask("INCR", k.key)
	if err != nil {
		c.w.count(countGaveUp, 1)
		k.inDoubt = true
		c.proxy.leavers.Store(k.key, time.Now())
	}
	if err != nil || !c.judge(k, reply) {
		c.hangUp()
	}
}
