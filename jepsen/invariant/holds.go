package invariant

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	permits   = 2
	holdTTL   = 1500 // ms; a renewal asks for twice as much
	ledger    = "log:9/1m"
	ledgerTTL = 60_000 // ms
)

func command(format string, args ...any) []string {
	return strings.Fields(fmt.Sprintf(format, args...))
}

// holdsTurn reserves until it is denied. Each hold takes a shared permit and one unit of a
// key of its own. The turn abandons some holds, and settles the others twice.
func holdsTurn(c *client) (complete bool) {
	var names []string
	for range permits + 1 {
		name := c.unique()
		if !c.do("reserve", name, 7, command("RL.RESERVE %s %dms 2 permits concurrent:%d %[1]s %[4]s", name, holdTTL, permits, ledger)).yes() {
			break
		}
		names = append(names, name)
	}
	for _, name := range names {
		if c.rng.IntN(4) == 0 {
			c.do("renew", name, 1, command("RL.RENEW %s %dms", name, 2*holdTTL))
		}
		if c.pause(min(c.all.Pause, holdTTL*time.Millisecond)); c.rng.IntN(10) == 0 {
			continue
		}
		for range 2 {
			c.move()
			f := []string{"commit", "commit", "cancel"}[c.rng.IntN(3)]
			c.do(f, name, 1, command("RL.%s %s", f, name))
		}
		complete = c.do("spent", name, 7, command("RL.PEEK %s %s COST 0", name, ledger)).ok()
	}
	return complete
}

// at is the cluster time of a reserve or a peek, in ms.
func (o Op) at() int64 {
	if o.F == "reserve" {
		return o.Values[3]
	}
	return o.Values[len(o.Values)-1]
}

type hold struct {
	reserve Op
	until   int64 // it does not expire before this cluster time
	settles []Op
	spent   Op
}

// holdsOf returns the admitted holds.
func holdsOf(ops []Op) (all []*hold) {
	byName := map[string]*hold{}
	for _, o := range ops {
		switch h := byName[o.Name]; {
		case o.F == "reserve" && o.yes():
			h = &hold{reserve: o, until: o.at() + holdTTL}
			byName[o.Name], all = h, append(all, h)
		case h == nil:
		case o.F == "renew" && o.yes():
			h.until += holdTTL
		case o.F == "commit" || o.F == "cancel":
			h.settles = append(h.settles, o)
		case o.F == "spent":
			h.spent = o
		}
	}
	return all
}

// liveAt reports whether the hold was certainly live when another reserve was decided.
func (h *hold) liveAt(o Op) bool {
	earlier := h.reserve.at() < o.at() || h.reserve.To < o.From
	return earlier && o.at() < h.until && !slices.ContainsFunc(h.settles, func(s Op) bool { return !s.failed() && s.From < o.To })
}

func checkPermits(ops []Op) (r Result) {
	holds := holdsOf(ops)
	for _, h := range holds {
		var live []string
		for _, other := range holds {
			if other.liveAt(h.reserve) {
				live = append(live, other.reserve.Name)
			}
		}
		r.require(len(live) < permits, "%v was admitted while %v held all %d permits", h.reserve, live, permits)
	}
	return r
}

func checkSettleOnce(ops []Op) (r Result) {
	for _, h := range holdsOf(ops) {
		settled := slices.DeleteFunc(slices.Clone(h.settles), func(o Op) bool { return !o.yes() })
		r.require(len(settled) <= 1, "a hold was settled twice: %v", settled)
		if !h.spent.ok() || h.spent.at() >= h.reserve.at()+ledgerTTL {
			continue
		}
		used := h.spent.Values[1] - h.spent.Values[2]
		switch {
		case len(settled) == 0:
			r.require(used <= 1, "%d units are used after %v", used, h.settles)
		case settled[0].F == "commit":
			r.require(used == 1, "%d units are used after %v", used, settled[0])
		default:
			r.require(used == 0, "%d units are used after %v", used, settled[0])
		}
	}
	return r
}
