package shardctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"limitd/internal/base/shards"
	"limitd/internal/client"
)

// How far a new shard's clock may be from its source's. A lead refills the moving keys early, and a lag prolongs their pause.
const (
	maxLead = 100 * time.Millisecond
	maxLag  = 2 * callTimeout // it lags by as long as INIT took to arrive
)

// startCluster has empty nodes form a cluster on the source's clock, unless they have. It fails if that cluster
// cannot be a shard. resumed names the new cluster of an unfinished split, which has passed those checks.
func (c *Cluster) startCluster(ctx context.Context, source, to, resumed string) (fresh shards.Info, _ error) {
	if _, err := c.call(ctx, to, "PING"); err != nil { // connects before the clock is read
		return fresh, err
	}
	old, err := c.info(ctx, source)
	if err != nil {
		return fresh, err
	}
	c.sourceEpoch = max(c.sourceEpoch, old.Now-int64(time.Since(c.opened)))
	if _, err := c.call(ctx, to, "RL.CLUSTER", "INIT", "TIME", old.Now); err != nil {
		return fresh, err
	}
	for end := time.Now().Add(callTimeout); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		_, err := c.info(ctx, to)
		if text, _ := client.ErrorReply(err); !strings.HasPrefix(text, "CLUSTERDOWN") { // its first election is no news
			break
		}
	}
	var infos [3]shards.Info
	for i, addr := range []string{source, to, source} {
		infos[i], err = c.info(ctx, addr)
		if err != nil {
			return fresh, err
		}
	}
	fresh = infos[1]
	if fresh.Cluster == resumed {
		return fresh, nil
	}
	if err := checkTarget(infos[0], fresh, max(infos[2].Now, c.sourceEpoch+int64(time.Since(c.opened)))); err != nil {
		return fresh, fmt.Errorf("--to %s: %w", to, err)
	}
	_, err = c.call(ctx, to, "RL.CLUSTER", "CALENDAR", old.Offset/1e6)
	return fresh, err
}

// claimVersion marks a map that shard 0 has not committed. Every committed map with two shards is later.
const claimVersion = 1

// claim stops a new cluster from serving keys, before the proxies learn of it. Without a map, it would serve them all.
// If the split is then never recorded, another can use the cluster.
func (c *Cluster) claim(ctx context.Context, m shards.Map) error {
	m.Version = claimVersion
	return c.set(ctx, &m, m.Last(), 0)
}

// isUnused reports whether a cluster is empty, and at most claimed for the source's map.
func isUnused(source, fresh shards.Info) bool {
	if s := fresh.State; s != nil {
		return s.Version == claimVersion && s.Arriving(s.Self) && source.State != nil && s.ID == source.State.ID
	}
	return fresh.Keys == 0 && fresh.Obstacle == ""
}

// checkTarget compares a cluster with the source. later is the time that the source would have now without its recent
// failovers. Each of them loses a little, which the new shard may regain, as a later leader may.
func checkTarget(source, fresh shards.Info, later int64) error {
	switch {
	case !isUnused(source, fresh):
		return errors.New("that cluster is in use; give empty nodes")
	case fresh.Users != source.Users:
		return errors.New("its users, passwords or permissions differ from the source's, so clients could not use it")
	case fresh.MaxMemory != 0 && fresh.MaxMemory < source.MaxMemory/2:
		return errors.New("its limits.max_memory is less than half of the source's")
	case fresh.Now > later+int64(maxLead), fresh.Now < source.Now-int64(maxLag):
		return fmt.Errorf("its cluster time differs from the source's by %v; start empty nodes with --discover, and let this command form their cluster",
			time.Duration(fresh.Now-source.Now).Round(time.Millisecond))
	}
	return nil
}

// awaitTime waits until a cluster's clock has reached a time, so that no moving key sees it go back.
func (c *Cluster) awaitTime(ctx context.Context, addr string, at int64) error {
	info, err := c.info(ctx, addr)
	lag := time.Duration(at - info.Now)
	if err == nil && lag > retryFor {
		err = fmt.Errorf("the new shard's clock has fallen behind by %v; replace its nodes", lag)
	}
	if err == nil {
		time.Sleep(lag)
	}
	return err
}

// copyKeys copies what a split moves, under a version of the map, and returns the number of keys. It reads
// the next page while it writes one. In a rehearsal, the new shard only checks what it gets.
func (c *Cluster) copyKeys(ctx context.Context, source, to string, version int64, rehearsal bool) (keys int, _ error) {
	loads := make(chan string, 4)
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error {
		defer close(loads)
		for cursor, more := int64(0), true; more; more = cursor != 0 {
			reply, err := c.call(ctx, source, "RL.SHARD", "EXPORT", version, cursor)
			if err != nil {
				return err
			}
			page := reply.([]any)
			cursor = page[0].(int64)
			keys += int(page[1].(int64))
			for _, load := range page[2:] {
				select {
				case loads <- load.(string):
				case <-ctx.Done():
					return ctx.Err()
				}
			}
		}
		return nil
	})
	both.Go(func() error {
		const maxArgument = 16 << 10
		for load := range loads {
			command := []any{"RL.SHARD", "LOAD", version}
			if rehearsal {
				command[2] = 0
			}
			for part := range slices.Chunk([]byte(load), maxArgument) {
				command = append(command, part)
			}
			if _, err := c.call(ctx, to, command...); err != nil {
				return err
			}
		}
		return nil
	})
	err := both.Wait()
	return keys, err
}
