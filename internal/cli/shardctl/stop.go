package shardctl

import (
	"context"
	"errors"

	"limitd/internal/base/shards"
)

// Interrupt calls cancel, which must end the context of Run, unless slots are changing hands. Stopping would then
// leave their keys without a shard. It reports whether it has called cancel.
func (s *Split) Interrupt(cancel func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mustFinish {
		cancel()
	}
	return !s.mustFinish
}

// refuseInterrupts makes Interrupt do nothing from now on. It fails if that comes too late.
func (s *Split) refuseInterrupts(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mustFinish = true
	return ctx.Err()
}

// CancelSplit removes the new shard of a planned split from the map, and reports whether there was one.
func (c *Cluster) CancelSplit(ctx context.Context) (bool, error) {
	own, err := c.own(ctx)
	if err != nil {
		return false, err
	}
	m, err := c.committed(ctx, own)
	switch {
	case err != nil:
		return false, err
	case m.Step == shards.Done:
		return false, c.spread(ctx, m) // an earlier command may have reached only shard 0
	case m.Step != shards.Planned:
		return false, errors.New("the new shard has its slots, so the split cannot be cancelled; finish it: " + Continuation(&m))
	}
	next := m.Next()
	next.Shards = next.Shards[:m.Last()]
	next.Step, next.Source = shards.Done, 0
	if err := c.set(ctx, &next, 0, m.Version); err != nil {
		return false, err
	}
	return true, c.spread(ctx, next)
}
