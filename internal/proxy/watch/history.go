package watch

import (
	"cmp"
	"slices"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
)

// sighting is a history for which some node answers.
type sighting struct {
	link.History
	source string   // see link.Status
	led    bool     // one of its nodes knows a leader
	listed int      // the listed addresses that lead to it
	addrs  []string // of all its nodes, for the log
}

// succeeds reports whether s is a recovery or a restore of h.
func (s sighting) succeeds(h link.History) bool {
	if s.Cluster == h.Cluster {
		return s.Generation > h.Generation
	}
	return s.source == h.Cluster
}

// weight orders sightings by their addresses, and then by whether they have a leader.
func (s sighting) weight() int {
	if s.led {
		return 2*s.listed + 1
	}
	return 2 * s.listed
}

// survey is what the addresses lead to at one moment.
type survey struct {
	sightings []sighting
	listed    int // addresses
	untried   int // those of them that have neither answered nor failed yet
	unknown   int // those that lead to a node of 0.6.0, which cannot tell its history
}

func (s *survey) hasMajority(x sighting) bool { return 2*x.listed > s.listed }

// outnumbers reports whether x has more addresses than own can have, and has not been replaced by it.
func (s *survey) outnumbers(x, own sighting) bool {
	return !own.replaces(x) && x.listed > own.listed+s.untried
}

// replaces reports whether a new proxy prefers s to its ancestor. A restore may be only a rehearsal, so it yields
// to an ancestor that has a leader and more addresses.
func (s sighting) replaces(ancestor sighting) bool {
	mayBeRehearsal := s.Cluster != ancestor.Cluster && ancestor.led && ancestor.listed > s.listed
	return s.succeeds(ancestor.History) && !mayBeRehearsal
}

// complete reports whether every listed address has answered for some history.
func (s *survey) complete() bool {
	answered := s.unknown
	for _, x := range s.sightings {
		answered += x.listed
	}
	return answered >= s.listed
}

// lastSuccessor follows the recoveries and restores of x among the listed addresses. Without any, it returns x.
func lastSuccessor(seen []sighting, x sighting) sighting {
	for range seen {
		if i := slices.IndexFunc(seen, func(y sighting) bool { return y.listed > 0 && y.replaces(x) }); i >= 0 {
			x = seen[i]
		}
	}
	return x
}

func (s *survey) findOrAdd(h link.History) *sighting {
	i := slices.IndexFunc(s.sightings, func(x sighting) bool { return x.History == h })
	if i < 0 {
		i = len(s.sightings)
		s.sightings = append(s.sightings, sighting{History: h})
	}
	return &s.sightings[i]
}

// since is how long a condition has held without a break.
type since struct{ began time.Time }

// lasted records whether the condition holds now, and reports whether it has for d.
func (s *since) lasted(d time.Duration, now time.Time, holds bool) bool {
	if !holds {
		s.began = time.Time{}
	} else if s.began.IsZero() {
		s.began = now
	}
	return holds && now.Sub(s.began) >= d
}

// chooser decides which history the proxy serves. Each history has its own counts, so proxies that
// serve different ones would each admit the full limits. It reads no clock.
//
// A new proxy takes the cluster with the most addresses, but prefers a recovery of that one,
// however few addresses it has. The former members may only be cut off, and still have a leader.
//
// The proxy moves to another cluster that is among its addresses and has a leader, in these cases
// and after these times:
//
//   - Its cluster has no leader, and the other is a recovery or restore of it: --timeout
//   - Every address leads to the other cluster, as when you point the name at it: 10 s, and about
//     30 s more if the address is that of a load balancer
//   - No address leads to its own cluster, and the other has most addresses or is a restore of it:
//     30 s
//   - It started without a majority for its cluster, and more addresses now lead to the other: At
//     once, even if the other has no leader, but never to one that its cluster has replaced
type chooser struct {
	served    link.History // unknown until the first choice
	guessed   bool         // it was chosen at the start without a majority, and has had none since
	source    string       // of served, kept for when its nodes do not answer; see link.Status
	newUntil  time.Time    // see timers.LateSuccessor; zero once all addresses have answered
	upgrading bool         // a node of 0.6.0 has answered before the first choice
	leaving   bool         // if nothing changes, the proxy will move

	answered, leaderless, replaced, abandoned since
}

const outnumbered = "more addresses lead to it, and the previous one never had a majority"

// observe takes the present survey. If the proxy moves to another history, it returns the reason.
func (c *chooser) observe(now time.Time, s survey, timeout time.Duration) (reason string) {
	// The order makes proxies with the same survey agree.
	seen := slices.SortedFunc(slices.Values(s.sightings), func(a, b sighting) int {
		return cmp.Or(b.weight()-a.weight(), cmp.Compare(a.Cluster, b.Cluster), cmp.Compare(b.Generation, a.Generation))
	})
	if !c.served.Known() {
		c.chooseFirst(now, seen, s)
		return ""
	}

	own := sighting{History: c.served}
	if i := slices.IndexFunc(seen, func(x sighting) bool { return x.History == c.served }); i >= 0 {
		own = seen[i]
	}
	c.source = cmp.Or(own.source, c.source)
	own.source = c.source
	if last := lastSuccessor(seen, own); last.History != c.served && now.Before(c.newUntil) {
		c.choose(now, last, s)
		return "it is a recovery or restore of the previous one, which answered first"
	}
	if s.complete() {
		c.newUntil = time.Time{}
	}
	c.guessed = c.guessed && !s.hasMajority(own)
	if c.guessed && s.unknown > 0 && s.unknown >= own.listed {
		*c = chooser{upgrading: true}
		return "as many addresses lead to nodes of 0.6.0"
	}
	own.listed += s.unknown
	own.led = own.led || s.unknown > 0
	if c.guessed && own.led && len(seen) > 0 && s.outnumbers(seen[0], own) {
		c.choose(now, lastSuccessor(seen, seen[0]), s)
		return outnumbered
	}
	others := slices.DeleteFunc(slices.Clone(seen), func(x sighting) bool { return x.History == c.served || x.listed == 0 || !x.led })
	leaderless := c.leaderless.lasted(timeout, now, !own.led)
	replaced := c.replaced.lasted(timers.Replaced, now, len(others) > 0 && others[0].listed == s.listed)
	abandoned := c.abandoned.lasted(timers.Abandoned, now, own.listed == 0)
	successor := slices.IndexFunc(others, func(x sighting) bool { return x.succeeds(c.served) })
	// A stranger at a few addresses is no replacement. It would admit calls from empty counts during an outage.
	majority := len(others) > 0 && s.hasMajority(others[0])
	c.leaving = own.listed == 0 && (majority || successor >= 0)
	switch {
	case leaderless && successor >= 0:
		*c = chooser{served: others[successor].History}
		return "it is a recovery or restore of the previous one, which has no leader"
	case replaced:
		*c = chooser{served: others[0].History}
		return "every address leads to it"
	case c.guessed && majority && !own.replaces(others[0]):
		c.choose(now, lastSuccessor(seen, others[0]), s)
		return outnumbered
	case abandoned && majority:
		*c = chooser{served: others[0].History}
		return "most addresses lead to it, and none to the previous one"
	case abandoned && successor >= 0:
		*c = chooser{served: others[successor].History}
		return "it is a recovery or restore of the previous one, to which no address leads"
	}
	return ""
}

// chooseFirst takes the history with the most addresses. The first to answer may be a stranger at a reused address.
func (c *chooser) chooseFirst(now time.Time, seen []sighting, s survey) {
	waited := c.answered.lasted(timers.FirstChoice, now, len(seen) > 0)
	c.upgrading = c.upgrading || s.unknown > 0
	if len(seen) == 0 || seen[0].listed <= s.unknown {
		return
	}
	if c.upgrading && len(seen) > 1 && seen[0].listed == seen[1].listed {
		return // the node that is restarting will break the tie
	}
	if s.hasMajority(seen[0]) {
		waited = c.answered.lasted(timers.MajorityChoice, now, true)
	}
	if s.untried == 0 || waited {
		c.choose(now, lastSuccessor(seen, breakTie(seen)), s)
	}
}

// choose makes or corrects the first choice.
func (c *chooser) choose(now time.Time, x sighting, s survey) {
	*c = chooser{served: x.History, source: x.source, guessed: !s.hasMajority(x)}
	if !s.complete() {
		c.newUntil = now.Add(timers.LateSuccessor)
	}
}

// breakTie chooses among the first sightings, if they have equally many addresses. A cluster with a quorum
// usually has most of its proxy's addresses. So the one that has a leader is the likelier stranger.
func breakTie(seen []sighting) sighting {
	first := seen[0]
	for _, x := range seen {
		if x.listed == first.listed && !x.led && !first.succeeds(x.History) {
			return x
		}
	}
	return first
}

// serves reports whether a node with that history may get batches. A missing history is not another one.
func (c *chooser) serves(h link.History) bool { return !h.Known() || h == c.served }
