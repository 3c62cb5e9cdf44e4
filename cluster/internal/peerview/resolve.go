package peerview

import (
	"slices"
	"time"

	"limitd/cluster/internal/env"
)

const (
	maxDiscovered  = 64 // addresses; further ones are not asked
	resolveTimeout = 5 * time.Second
)

// Resolve looks the name up, and keeps the last addresses if that fails.
func (pv *View) Resolve() error {
	if pv.Cfg.Discover == nil {
		return nil
	}
	ctx, cancel := pv.Life.Timeout(resolveTimeout)
	defer cancel()
	addrs, err := pv.Cfg.Discover(ctx)
	if len(addrs) > 0 {
		addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
		pv.resolved.Store(new(addrs[:min(len(addrs), maxDiscovered)]))
	}
	return err
}

// Discovered returns the addresses that the name had last.
func (pv *View) Discovered() []string {
	if addrs := pv.resolved.Load(); addrs != nil {
		return slices.Clone(*addrs)
	}
	return nil
}

// KeepResolving keeps the addresses current for a member, which looks there for moved members and for rivals.
func (pv *View) KeepResolving() {
	failing := false
	for pv.Life.Sleep(env.CheckEvery) {
		if pv.replica.Raft() == nil {
			continue // discover resolves
		}
		err := pv.Resolve()
		if err != nil && !failing && !pv.Life.IsStopping() {
			pv.Cfg.Logger.Warn("the name of --discover does not resolve, so new nodes may not find this cluster", "error", err)
		}
		failing = err != nil
	}
}
