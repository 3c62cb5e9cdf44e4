package shard

import (
	"bytes"
	"slices"

	"limitd/internal/base/shards"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
)

// MovedFormat is the error for a slot of another shard. The front end replaces the shard with its address.
const MovedFormat = "MOVED %d shard %d"

// These errors have the status Invalid, so that they are final, and a numbered batch can record them.
var (
	errCrossSlot = call.Errorf(call.Invalid, "CROSSSLOT Keys in request don't hash to the same slot")
	errFeature   = call.Errorf(call.Invalid, "ERR a sharded cluster has no policies, holds, publishing, mirror or databases other than 0; keep those in an unsharded cluster")
	errMoving    = call.Errorf(call.Invalid, "BUSY this shard's keys are being moved; not charged. If limitd shard split has stopped, run it again")
	errStale     = call.Errorf(call.Invalid, "BUSY this shard has been restored or recovered, and needs the current map; not charged. Run limitd shard repair")
)

// refusedCommands would store what a shard cannot have. The other commands on policies find none.
var refusedCommands = []string{
	request.NameSetPolicies, request.NameRollBack, request.NameBan, request.NameSignal, request.NamePauseSwitch,
	call.CommandPublish, call.CommandShardPublish,
}

// Guard admits only the calls that this shard may decide. The zero value admits all.
type Guard struct {
	View *View // nil: the cluster is no shard
	slot int   // of the present call's keys, or noSlot
}

const noSlot = -1

// Begin checks a client's call, which may be a transaction.
func (g *Guard) Begin(c *call.Call) error {
	if g.View == nil {
		return nil
	}
	g.slot = noSlot
	return g.Continue(c)
}

// Continue checks a command of a script. Its keys must have the slot of all earlier keys of the client's call.
func (g *Guard) Continue(c *call.Call) error {
	if g.View == nil {
		return nil
	}
	if err := g.check(c); err != nil {
		return err
	}
	if g.awaitsKeys(c) {
		return errMoving
	}
	if v := g.View; g.slot != noSlot && !v.Shards[v.Self].Slots.Has(g.slot) {
		return call.Errorf(call.Invalid, MovedFormat, g.slot, v.Owner(g.slot))
	}
	return nil
}

// awaitsKeys reports whether a checked call needs keys that have yet to arrive. Those of other shards are redirected.
func (g *Guard) awaitsKeys(c *call.Call) bool {
	v := g.View
	if !v.Arriving(v.Self) || administers(c) || isProbe(c) {
		return false
	}
	return g.slot == noSlot || v.Awaited().Has(g.slot)
}

// Postpones reports whether a call cannot be decided until the keys have moved.
func (v *View) Postpones(c call.Call) bool {
	g := Guard{View: v}
	return g.Begin(&c) == errMoving
}

func (g *Guard) check(c *call.Call) error {
	v := g.View
	switch {
	case isRefused(c):
		return errFeature
	case administers(c), isProbe(c):
		return nil
	case v.Stale:
		return errStale
	case v.Leaving(v.Self) && (c.Op == call.Flush || c.Op == call.FlushAll):
		return errMoving
	}
	for i := range call.SubCalls(c) {
		if err := g.check(&c.Body.Calls[i]); err != nil {
			return err
		}
	}
	if !g.sameSlot(c) {
		return errCrossSlot
	}
	return nil
}

func isRefused(c *call.Call) bool {
	if c.NS != 0 || c.Op == call.Check || call.NamesHold(c) || copiesToDatabase(c) {
		return true
	}
	return slices.ContainsFunc(refusedCommands, func(name string) bool { return call.IsCommand(c, name) })
}

func copiesToDatabase(c *call.Call) bool {
	for i := 3; call.IsCommand(c, "copy") && i+1 < len(c.Body.Args); i++ {
		if bytes.EqualFold(c.Body.Args[i], []byte("db")) && string(c.Body.Args[i+1]) != "0" {
			return true
		}
	}
	return false
}

// isProbe reports whether a call is a readiness check, which every shard must pass.
func isProbe(c *call.Call) bool {
	return c.Op == call.Exists && len(c.More) == 0 && string(c.Key) == call.ProbeKey
}

// administers reports whether a call concerns the cluster, and not its keys or scripts.
func administers(c *call.Call) bool { return c.Op == call.Command && call.CommandOf(c).Typed }

// RunsScript reports whether a call is EVAL, FCALL or one of their forms.
func RunsScript(c *call.Call) bool {
	return c.Op == call.Command && call.CommandOf(c).Script != call.NoScript && call.Runnable(c)
}

func (g *Guard) sameSlot(c *call.Call) bool {
	if RunsScript(c) {
		return !slices.ContainsFunc(data.CountedKeys(c.Body.Args[2:]), g.differs)
	}
	for i := 0; ; i++ {
		key, ok := c.KeyAt(i)
		if !ok {
			return true
		}
		if g.differs(key) {
			return false
		}
	}
}

// differs reports whether a key has another slot than the call's first.
func (g *Guard) differs(key []byte) bool {
	slot := shards.Slot(key)
	if g.slot == noSlot {
		g.slot = slot
	}
	return slot != g.slot
}
