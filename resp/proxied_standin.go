package resp

import (
	"fmt"
	"strings"

	"github.com/tidwall/redcon"

	"limitd/internal/base/shards"
	"limitd/internal/proxy/link"
	"limitd/limiter"
)

// While a shard has no leader, limitd proxy --sharded sends the batches of its port to a node of another shard.
// That node stands in: it answers what a cluster client needs to connect, and turns all other commands away.

const errAbsentShard = "BUSY no leader is known or reachable; certainly not charged, retry shortly (shard %d; see limitd shard list)"

// standsInFor returns the shard on whose port the present batch has arrived, if this node only stands in.
func (c *client) standsInFor() (shard int, ok bool) {
	return int(c.proxied.attempt.Number), c.proxied.running && c.proxied.flags&link.StandIn != 0
}

// turnsAway reports whether this node stands in, and a command needs the absent shard.
func (c *client) turnsAway(cmd *command) bool {
	if _, ok := c.standsInFor(); !ok {
		return false
	}
	switch cmd.name {
	case "auth", "hello", "select", "ping", "echo", "quit", "reset", "info", "command",
		"cluster", "readonly", "readwrite", "multi", "discard", "unwatch",
		"client|setname", "client|getname", "client|setinfo", "client|id", "client|reply",
		"client|tracking", "client|no-evict", "client|no-touch":
		return false
	case "exec": // a failed transaction only ends
		return c.tx.open && !c.tx.failed
	}
	return !strings.HasPrefix(cmd.name, "command|")
}

// turnAway redirects a command, or else fails it. As in Redis Cluster, that also fails an open transaction.
func (c *client) turnAway(cmd *command, args [][]byte) {
	absent, _ := c.standsInFor()
	text := fmt.Sprintf(errAbsentShard, absent)
	if v, keys := c.srv.svc.Shard(), cmd.keys(args); v != nil && len(keys) > 0 {
		if slot := shards.Slot(keys[0]); v.Owner(slot) != absent {
			text = c.front.redirect(fmt.Sprintf(limiter.MovedFormat, slot, v.Owner(slot)))
		}
	}
	if !isRedirect(text) && !c.proxied.attempt.Last {
		c.proxied.attempt.Retry = true // the shard may yet elect a leader
	}
	switch {
	case cmd.name == "exec":
		c.endTransaction()
	case c.tx.open:
		c.tx.failed = true
	case cmd.name == "watch" && !isRedirect(text):
		c.watching.failed = true
	}
	if !c.mute && !c.skip { // c.fail would count the error against this shard, which is healthy
		c.s.out = redcon.AppendError(c.s.out, text)
	}
}
