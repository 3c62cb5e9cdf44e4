package resp

import (
	"errors"

	"github.com/tidwall/redcon"

	"limitd/internal/wire"
	"limitd/limiter"
)

// shardCommand is RL.SHARD, which limitd shard sends.
func shardCommand() *command {
	version, cursor := argument{name: "version", kind: "integer"}, argument{name: "cursor", kind: "integer"}
	step := func(name, of string, arity int, summary string, args ...argument) *command {
		return &command{name: "rl.shard|" + name, arity: arity, ask: generic(of), needs: MayAdmin, inMulti: barred, flags: "write admin", args: args, summary: summary}
	}
	return &command{name: "rl.shard", since: "0.7.0", arity: -2, summary: "Commands about shards.", subs: []*command{
		blocking(shardGet, &command{name: "rl.shard|get", arity: 2, needs: MayRead | MayAdmin, flags: "admin",
			summary: "Describes the cluster and its map, as JSON."}),
		blocking(shardExport, &command{name: "rl.shard|export", arity: 4, needs: MayAdmin, flags: "admin", args: []argument{version, cursor},
			summary: "Returns the next cursor, a number of moving keys, and their records."}),
		blocking(shardProxies, &command{name: "rl.shard|proxies", arity: 2, needs: MayRead | MayAdmin, flags: "admin",
			summary: "Lists the proxies that probe this node, as JSON."}),
		step("set", limiter.CommandSetShard, 4, "Replaces a version of the map.", version, argument{name: "map", kind: "string"}),
		step("disable", limiter.CommandDisableShard, 2, "Removes a map that has one shard."),
		step("load", limiter.CommandLoadShard, -4, "Stores exported records in a new shard.", version, argument{name: "part", kind: "string", multiple: true}),
		step("trim", limiter.CommandTrimShard, 3, "Deletes keys of other shards, and returns the next cursor.", cursor),
	}}
}

func shardGet(c *client, dst []byte, _ [][]byte) ([]byte, error) {
	info, err := c.srv.svc.ShardInfo(c.user())
	return redcon.AppendBulk(dst, info), err
}

func shardExport(c *client, dst []byte, args [][]byte) ([]byte, error) {
	version, isVersion := wire.ParseInt(args[2])
	cursor, isCursor := wire.ParseUint(args[3])
	if !isVersion || !isCursor {
		return nil, errors.New("the version and the cursor are integers")
	}
	page, err := c.srv.svc.ExportShard(c.user(), version, cursor)
	if err != nil {
		return nil, err
	}
	dst = redcon.AppendArray(dst, 2+len(page.Loads))
	dst = wire.AppendInt(wire.AppendInt(dst, int64(page.Cursor)), int64(page.Keys))
	for _, load := range page.Loads {
		dst = redcon.AppendBulk(dst, load)
	}
	return dst, nil
}
