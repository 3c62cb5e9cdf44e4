package resp

import (
	"fmt"
	"slices"

	"github.com/tidwall/redcon"

	"limitd/internal/base/glob"
	"limitd/limiter"
)

func pubsubCommands() []*command {
	const flags = "pubsub noscript loading stale"
	names := func(name string, optional bool) []argument {
		return []argument{{name: name, kind: "string", optional: optional, multiple: true}}
	}
	message := []argument{{name: "channel", kind: "string"}, {name: "message", kind: "string"}}
	channels := names("channel", true)
	list := []*command{
		{name: "subscribe", arity: -2, run: subscribe(toChannel), summary: "Subscribes to channels.", args: names("channel", false)},
		{name: "psubscribe", arity: -2, run: subscribe(toPattern), summary: "Subscribes to patterns.", args: names("pattern", false)},
		{name: "ssubscribe", arity: -2, run: subscribe(toShard), summary: "Subscribes to shard channels.", args: names("shardchannel", false)},
		{name: "unsubscribe", arity: -1, run: unsubscribe(toChannel), summary: "Unsubscribes from channels, or from all.", args: channels},
		{name: "punsubscribe", arity: -1, run: unsubscribe(toPattern), summary: "Unsubscribes from patterns, or from all.", args: names("pattern", true)},
		{name: "sunsubscribe", arity: -1, run: unsubscribe(toShard), summary: "Unsubscribes from shard channels, or from all.", args: names("shardchannel", true)},
	}
	for _, cmd := range list {
		cmd.flags, cmd.pubsub, cmd.inMulti = flags, true, barred
	}
	list = append(list,
		&command{name: "publish", arity: 3, ask: publish(limiter.CommandPublish), needs: MayData, flags: "pubsub fast", summary: "Sends a message to the subscribers on all nodes.", args: message},
		&command{name: "spublish", arity: 3, ask: publish(limiter.CommandShardPublish), needs: MayData, flags: "pubsub fast", summary: "Sends a message to the subscribers of a shard channel.", args: message},
		&command{name: "pubsub", arity: -2, summary: "Commands about the subscriptions on this node.", subs: []*command{
			{name: "pubsub|channels", arity: -2, run: activeChannels(toChannel), flags: "pubsub loading stale", summary: "Returns the channels that have subscribers.",
				args: []argument{{name: "pattern", kind: "pattern", optional: true}}},
			{name: "pubsub|numsub", arity: -2, run: numSub(toChannel), flags: "pubsub loading stale", summary: "Counts the subscribers of channels.", args: channels},
			{name: "pubsub|numpat", arity: 2, run: numPat, flags: "pubsub loading stale", summary: "Counts the patterns that have subscribers."},
			{name: "pubsub|shardchannels", arity: -2, run: activeChannels(toShard), flags: "pubsub loading stale", summary: "Returns the shard channels that have subscribers.",
				args: []argument{{name: "pattern", kind: "pattern", optional: true}}},
			{name: "pubsub|shardnumsub", arity: -2, run: numSub(toShard), flags: "pubsub loading stale", summary: "Counts the subscribers of shard channels.", args: channels},
		}},
	)
	return grouped("pubsub", list)
}

// Any user may subscribe, because some clients do so when they connect. Permissions are checked
// for each message.

var kindPrefix = [...]string{"", "p", "s"}

func errSubscribed(name string) string {
	return fmt.Sprintf("ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context", name)
}

// confirmation renders that the connection subscribed or unsubscribed.
func (c *client) confirmation(dst []byte, verb string, kind int, name []byte) []byte {
	t := byte('*')
	if c.p() == 3 {
		t = '>'
	}
	dst = redcon.AppendBulkString(header(dst, t, 3), kindPrefix[kind]+verb)
	if name == nil {
		dst = c.p().null(dst)
	} else {
		dst = redcon.AppendBulk(dst, name)
	}
	return redcon.AppendInt(dst, int64(c.subs.total(kind)))
}

// subscribe makes SUBSCRIBE, PSUBSCRIBE or SSUBSCRIBE name [name …]: one confirmation
// per name. Names beyond the bounds are refused all together.
func subscribe(kind int) func(*client, []byte, [][]byte) []byte {
	return func(c *client, dst []byte, args [][]byte) []byte {
		c.subs.mem.Of = &c.srv.subscribed
		if text := c.subs.reserve(kind, args[1:]); text != "" {
			return redcon.AppendError(dst, text)
		}
		c.inbox.pause() // first: messages may still be queued from an earlier subscription of the same name
		for _, name := range args[1:] {
			if kept := string(name); c.subs.add(kind, kept) {
				c.register(kind, kept)
			}
			dst = c.confirmation(dst, "subscribe", kind, name)
		}
		c.ignoreMute = c.mute || c.skip
		return dst
	}
}

// unsubscribe makes UNSUBSCRIBE, PUNSUBSCRIBE or SUNSUBSCRIBE [name …]; without names: from all.
func unsubscribe(kind int) func(*client, []byte, [][]byte) []byte {
	return func(c *client, dst []byte, args [][]byte) []byte {
		s, names := &c.subs, args[1:]
		if len(names) == 0 {
			for _, name := range s.list(kind) {
				names = append(names, []byte(name))
			}
		}
		for _, name := range names {
			if s.has(kind, string(name)) {
				c.inbox.pause()
				c.unregister(kind, string(name))
				s.remove(kind, string(name))
			}
			dst = c.confirmation(dst, "unsubscribe", kind, name)
		}
		if len(names) == 0 {
			dst = c.confirmation(dst, "unsubscribe", kind, nil)
		}
		c.ignoreMute = c.mute || c.skip
		return dst
	}
}

// publish makes PUBLISH or SPUBLISH. The message travels in a log entry.
//
//   - Subscribers on all nodes get messages in the same order, and only after the commit, even with
//     asynchronous durability.
//   - A subscriber's connection closes when its node fails, also through the proxy.
//   - A subscriber misses messages while it is disconnected, while its node starts, and when its
//     node catches up from a snapshot.
//   - A message is delivered at most once, but a publisher that retries after -INDOUBT can publish
//     it twice.
//   - PUBLISH and PUBSUB count only the subscribers of the node that you ask. In a script, PUBLISH
//     counts those of the leader, without patterns.
//
// Nobody can publish on a channel that begins with +switch-master, __sentinel__: or __redis__:.
func publish(name string) func(*client, [][]byte) error {
	return func(c *client, args [][]byte) error {
		return c.gather(published, limiter.Call{Op: limiter.Command, Body: c.s.chunk.NewCommand([]byte(name), args[1:]...)})
	}
}

// appendReceivers renders the reply of PUBLISH. As in Redis Cluster, it counts only this node's subscribers.
func (c *client) appendReceivers(dst []byte, b *limiter.Body) []byte {
	if b.Reply.Type == limiter.ReplyError {
		return redcon.AppendError(dst, b.Reply.Text)
	}
	kind := toChannel
	if string(b.Args[0]) == limiter.CommandShardPublish {
		kind = toShard
	}
	return redcon.AppendInt(dst, int64(c.srv.svc.Broker().Receivers(kind, string(b.Args[1]))))
}

// activeChannels makes PUBSUB CHANNELS or SHARDCHANNELS [pattern].
func activeChannels(kind int) func(*client, []byte, [][]byte) []byte {
	return func(c *client, dst []byte, args [][]byte) []byte {
		if len(args) > 3 {
			return redcon.AppendError(dst, fmt.Sprintf("ERR unknown subcommand or wrong number of arguments for '%s'. Try PUBSUB HELP.", args[1]))
		}
		names := slices.DeleteFunc(c.srv.svc.Broker().Names(kind), func(name string) bool {
			return !c.MayRead(name) || len(args) == 3 && !glob.Match(args[2], []byte(name))
		})
		slices.Sort(names)
		return appendStrings(dst, names)
	}
}

// numSub makes PUBSUB NUMSUB or SHARDNUMSUB [channel …]. A channel that the user may not read has 0.
func numSub(kind int) func(*client, []byte, [][]byte) []byte {
	return func(c *client, dst []byte, args [][]byte) []byte {
		dst = redcon.AppendArray(dst, 2*(len(args)-2))
		for _, channel := range args[2:] {
			n := 0
			if c.MayRead(string(channel)) {
				n = c.srv.svc.Broker().Subscribers(kind, string(channel))
			}
			dst = redcon.AppendInt(redcon.AppendBulk(dst, channel), int64(n))
		}
		return dst
	}
}

func numPat(c *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendInt(dst, int64(len(c.srv.svc.Broker().Names(toPattern))))
}
