package shardctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"limitd/internal/base/shards"
)

// Repair enters the clusters that now answer at the shards' addresses into the map, and gives it to all. It returns the
// shards that have changed. count is the number of shards by the operator, or 0, and moved has new addresses.
func (c *Cluster) Repair(ctx context.Context, count int, moved map[int]string) (changed []int, _ error) {
	v, err := c.survey(ctx, moved)
	if err == nil {
		err = v.checkCurrent(count)
	}
	if err != nil {
		return nil, err
	}
	// The proxies may know a later version than any backup has.
	next := v.newest.Next()
	next.Version = max(next.Version, time.Now().UnixMilli())
	for i, addr := range moved {
		if err := c.checkMoved(ctx, &v, i); err != nil {
			return nil, err
		}
		next.Shards[i].Addr = addr
	}
	var reached []int
	for i, info := range v.infos {
		if v.errs[i] != nil {
			continue
		}
		if !canServe(&next, i, info) {
			return nil, fmt.Errorf("the cluster at %s does not have the keys of shard %d; restore a backup of that shard there", next.Shards[i].Addr, i)
		}
		reached = append(reached, i)
		next.Shards[i].Cluster = info.Cluster
		if next.Shards[i] != v.newest.Shards[i] {
			changed = append(changed, i)
		}
	}
	var version int64
	if first := v.infos[0].State; first != nil {
		version = first.Version
	}
	if err := c.set(ctx, &next, 0, version); err != nil {
		return nil, err
	}
	err = c.spread(ctx, next, reached...)
	whole := next.Step == shards.Done && len(reached) == len(next.Shards) // otherwise a stray key may be the last copy
	for _, i := range reached {
		if err == nil && whole {
			err = c.trim(ctx, next.Shards[i].Addr)
		}
	}
	if err == nil && len(reached) < len(next.Shards) {
		err = fmt.Errorf("the shards %v have the map; run this again when the others are back: %w", reached, errors.Join(v.errs...))
	}
	return changed, err
}

// checkCurrent returns an error if there may be a later map. Only an intact shard 0 is known to have the latest.
func (v *survey) checkCurrent(count int) error {
	found := len(v.newest.Shards)
	switch {
	case v.errs[0] != nil:
		return fmt.Errorf("shard 0 records the map, so bring it back first: %w", v.errs[0])
	case count != 0 && count != found:
		return fmt.Errorf("--shards %d: the latest map that was found has %d; give the newest shard as --addr", count, found)
	case v.infos[0].Cluster == v.newest.Shards[0].Cluster:
		return nil
	case errors.Join(v.errs...) != nil:
		return fmt.Errorf("shard 0 may have an old map, so all shards must answer: %w", errors.Join(v.errs...))
	case count == 0:
		return errors.New("shard 0 may have an old map, which would give keys two owners; pass the number of shards that you have deployed as --shards")
	}
	return nil
}

// checkMoved refuses a new address if another cluster still serves the shard at the old one.
func (c *Cluster) checkMoved(ctx context.Context, v *survey, shard int) error {
	if shard < 0 || shard > v.newest.Last() {
		return fmt.Errorf("--moved: there is no shard %d", shard)
	}
	old, err := c.shardInfo(ctx, &v.newest, shard)
	if err == nil && v.errs[shard] == nil && old.Cluster != v.infos[shard].Cluster {
		return fmt.Errorf("--moved: shard %d still runs at %s", shard, v.newest.Shards[shard].Addr)
	}
	return v.errs[shard]
}

// canServe reports whether a cluster may take over a shard: its backup covered those slots, or is from before
// limitd shard enable and so covered all. An empty cluster may too, and starts without counts.
func canServe(m *shards.Map, shard int, info shards.Info) bool {
	if info.Cluster == m.Shards[shard].Cluster {
		return true
	}
	if s := info.State; s != nil {
		return s.ID == m.ID && s.Stored(s.Self).Covers(m.Stored(shard))
	}
	fromBeforeEnable := slices.ContainsFunc(m.Shards, func(s shards.Shard) bool { return strings.HasPrefix(s.Cluster, info.Source+"/") })
	return info.Obstacle == "" && (fromBeforeEnable || info.Keys == 0)
}

// trim has a shard delete the keys of the others.
func (c *Cluster) trim(ctx context.Context, addr string) error {
	for cursor, more := int64(0), true; more; more = cursor != 0 {
		reply, err := c.call(ctx, addr, "RL.SHARD", "TRIM", cursor)
		if err != nil {
			return err
		}
		cursor, _ = reply.(int64)
	}
	return nil
}
