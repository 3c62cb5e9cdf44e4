package clustercmd

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/base/shards"
	"limitd/internal/client"
)

// adviceTimeout allows for an election in a cluster that has just started.
const adviceTimeout = 10 * time.Second

// repairAdvice returns a line on what a cluster needs after a restore or a recovery, or "" if it is no shard.
func (c *remote) repairAdvice(ctx context.Context) string {
	const advice = "it serves no keys until you run `limitd shard repair`; see docs/shards.md\n"
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	state, err := c.shardState(ctx)
	for err != nil && osutil.Sleep(ctx, 250*time.Millisecond) {
		state, err = c.shardState(ctx)
	}
	switch {
	case err != nil:
		return fmt.Sprintf("the cluster did not say whether it is a shard (%v). If so, %s", err, advice)
	case state != nil:
		return fmt.Sprintf("the cluster is shard %d, so %s", state.Self, advice)
	}
	return ""
}

// shardState returns nil if the cluster is no shard, as when its release or its feature level has none.
func (c *remote) shardState(ctx context.Context) (*shards.State, error) {
	reply, err := c.Call(ctx, memberTimeout, "RL.SHARD", "GET")
	if text, _ := client.ErrorReply(err); strings.HasPrefix(text, "ERR unknown command") || strings.HasPrefix(text, "ERR this feature") {
		return nil, nil
	}
	var info shards.Info
	if err == nil {
		err = json.Unmarshal(fmt.Append(nil, reply), &info)
	}
	return info.State, err
}
