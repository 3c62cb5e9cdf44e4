package invariant

import "time"

const (
	leaseUnits  = 10
	leaseLimit  = "log:10/1m"
	leasePeriod = 30_000 // ms for which the log and the IDs certainly last
	leaseTTL    = 20_000 // ms
	leaseMax    = 7
	leaseUnused = 2
)

// leasesTurn has two clients compete for the units of a new key. Each repeats its lease and
// the return of some units through random nodes. A peek then shows what was charged.
func leasesTurn(c *client) bool {
	key := c.unique()
	peek := func() bool { return c.do("lease-peek", key, 7, command("RL.PEEK %s %s COST 0", key, leaseLimit)).ok() }
	if !peek() {
		return false
	}
	wait := c.beside(func(other *client) { holdLease(other, key, key+"a") })
	holdLease(c, key, key+"b")
	wait()
	return peek()
}

func holdLease(c *client, key, id string) {
	lease := func() bool {
		c.move()
		return c.do("lease", id, 7, command("RL.LEASE %s %s %d ID %s TTL %dms", key, leaseLimit, leaseMax, id, leaseTTL)).ok()
	}
	lease()
	c.pause(50 * time.Millisecond)
	c.do("lease-clock", id, 7, command("RL.TAKE %s 1/1s", id))
	if !lease() || c.rng.IntN(4) == 0 {
		return
	}
	for range 2 {
		c.move()
		c.do("lease-return", id, 7, command("RL.REFUND %s %s %d ID %s", key, leaseLimit, leaseUnused, id))
	}
	lease()
}

// checkLeases judges the turns that ended before any of their records could expire.
func checkLeases(ops []Op) (r Result) {
	began, byID := map[string]Op{}, map[string][]Op{}
	for _, o := range ops {
		switch first, known := began[o.Name]; {
		case o.F == "lease" || o.F == "lease-clock" || o.F == "lease-return":
			byID[o.Name] = append(byID[o.Name], o)
		case o.F != "lease-peek" || !o.ok():
		case !known:
			began[o.Name] = o
		case o.at() < first.at()+leasePeriod:
			a, b := byID[o.Name+"a"], byID[o.Name+"b"]
			leastA, mostA := checkLease(&r, a)
			leastB, mostB := checkLease(&r, b)
			used := leaseUnits - o.Values[2]
			r.require(leastA+leastB <= used && used <= mostA+mostB, "%d units are charged after %v and %v", used, a, b)
		}
	}
	return r
}

// checkLease checks the repeats of one lease, and returns the bounds of what it has cost.
func checkLease(r *Result, ops []Op) (least, most int64) {
	var grant Op
	var clock int64 // a cluster time that has been committed
	returned := false
	for _, o := range ops {
		switch {
		case o.failed():
		case o.F == "lease-clock":
			if o.yes() {
				clock = o.at()
			}
		case o.F == "lease-return":
			if least = grant.Values[0] - leaseUnused; o.ok() {
				most, returned = least, true
			}
		case !o.ok():
			if !grant.ok() {
				most = leaseMax
			}
		default:
			if !grant.ok() {
				grant, least, most = o, o.Values[0], o.Values[0]
			}
			valid := o.Values[1]
			r.require(o.Values[0] == grant.Values[0] && o.at() == grant.at(), "%v is another grant than %v", o, grant)
			r.require(valid == 0 || max(clock, o.at())+valid <= o.at()+leaseTTL, "%v was extended: it was asked after cluster time %d", o, clock)
			r.require(valid == 0 || !returned, "%v is valid after its return", o)
		}
	}
	return least, most
}
