package local

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"limitd/internal/cli/shardctl"
	"limitd/internal/client"
)

const (
	maxShards = 4
	// shardPorts is the distance between the shards' ports. The first range is left to the proxy.
	shardPorts = 10
)

// prepareShards writes a cluster for each shard.
func prepareShards(o Options) (*local, error) {
	switch {
	case o.Shards < 1 || o.Shards > maxShards:
		return nil, fmt.Errorf("--shards %d: expected 1 to %d", o.Shards, maxShards)
	case o.Demo || o.Remote.Count > 0 || len(o.Remote.Delays) > 0:
		return nil, errors.New("--demo and --remote need policies, which --shards cannot have")
	}
	l := &local{dir: o.Dir}
	for shard := range o.Shards {
		dir := filepath.Join(o.Dir, fmt.Sprint("shard", shard))
		cfg, err := localConfig(dir, o.Nodes, o.Port+shardPorts*(shard+1))
		if err == nil {
			err = checkPorts(cfg)
		}
		if err != nil {
			return nil, err
		}
		cfg.Limits.MaxMemory.Percent = max(cfg.Limits.MaxMemory.Percent/maxShards, 1)
		for i := range cfg.Nodes {
			cfg.Nodes[i].ID = fmt.Sprint("s", shard, cfg.Nodes[i].ID)
		}
		one, err := prepareLocal(cfg, dir)
		if err != nil {
			return nil, err
		}
		l.self = one.self
		l.children = append(l.children, one.children...)
	}
	l.exited = make(chan *child, len(l.children))
	return l, o.HTTP.check(len(l.children), o.Port)
}

// split makes shards of the clusters that are none yet.
func (l *local) split(ctx context.Context) error {
	if l.Shards == 0 {
		return nil
	}
	at := func(shard int) *shardctl.Cluster { return shardctl.Open(client.Client{Addr: l.voters(shard)}) }
	if _, err := at(0).Enable(ctx, l.voters(0)); err != nil {
		return err
	}
	m, _, err := at(0).List(ctx)
	if len(m.Shards) > l.Shards {
		return fmt.Errorf("%s has %d shards, which cannot be merged; use another --dir", l.dir, len(m.Shards))
	}
	for shard := max(1, m.Last()); err == nil && shard < l.Shards; shard++ { // the last split may be unfinished
		largest := [maxShards]int{1: 0, 2: 0, 3: 1}[shard]
		s := shardctl.Split{To: l.voters(shard), AllowPause: true, Force: true, Progress: func(string, ...any) {}}
		err = s.Run(ctx, at(largest))
	}
	return err
}
