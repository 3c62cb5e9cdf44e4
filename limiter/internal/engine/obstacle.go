package engine

import (
	"fmt"

	"limitd/algo"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// Obstacle is the limit that has denied a call. Calls with the same one pass in order.
type Obstacle struct {
	Key   Contested
	Limit string
}

// Contested is a key that calls compete for.
type Contested struct {
	ns   uint8
	name string
}

// Obstacle returns what has denied a call, and false if waiting cannot help.
func (e *Engine) Obstacle(c *call.Call) (Obstacle, bool) {
	switch {
	case c.Status != call.OK || c.Verdict.Allowed || c.Verdict.RetryAfter == algo.Never || c.MayHaveChanged():
		return Obstacle{}, false
	case c.Op == call.Check:
		key := Contested{record.PolicySpace, string(c.Body.Check.Key)}
		return Obstacle{Key: key, Limit: fmt.Sprint(c.Verdict.Limit, e.standing(c))}, true
	}
	key, limit := call.Denier(c)
	return plainObstacle(c.NS, key, limit), true
}

func plainObstacle(ns uint8, key []byte, l *algo.Limit) Obstacle {
	return Obstacle{Key: Contested{ns, string(key)}, Limit: fmt.Sprint(*l)}
}

// Contests returns the keys on which a reserve would hold units.
func (e *Engine) Contests(c *call.Call) (keys []Contested) {
	for i := range c.Parts {
		keys = append(keys, Contested{c.NS, string(c.Parts[i].Key)})
	}
	if c.Op != call.Check {
		return keys
	}
	if !e.plan(c) {
		return nil
	}
	for _, s := range call.MatchOf(&c.Body.Check.Items[0]).Plan.Steps {
		keys = append(keys, Contested{record.PolicySpace, string(s.Key)})
	}
	return keys
}

// NeedsPermits returns the concurrent limits from which a plain reserve needs permits. It returns none if
// this node knows the hold's name or if a cost can never fit, because the answer is then certain.
func (e *Engine) NeedsPermits(c *call.Call, now int64) (all []Obstacle) {
	for i := range c.Parts {
		switch p := &c.Parts[i]; {
		case p.Cost > p.Limit.Burst:
			return nil
		case p.Cost > 0 && p.Limit.Algorithm == algo.Concurrent:
			all = append(all, plainObstacle(c.NS, p.Key, &p.Limit))
		}
	}
	if all == nil || e.read(now).holds.Exists(c) {
		return nil
	}
	return all
}

// standing tells apart the waiters for one key that do not pass in order. A load can shed
// one priority and not another, and an adapted limit can be below one cost and not another.
func (e *Engine) standing(c *call.Call) (all []int64) {
	if !e.plan(c) {
		return nil
	}
	k := c.Body.Check
	for i := range k.Items {
		for _, s := range call.MatchOf(&k.Items[i]).Plan.Steps {
			if s.Rule.Shed != nil {
				all = append(all, s.Priority)
			}
			if s.Rule.Adaptive != nil && s.Cost > k.Limit {
				all = append(all, s.Cost)
			}
		}
	}
	return all
}

// plan matches a check against its policy, and reports whether it has steps to look at.
func (e *Engine) plan(c *call.Call) bool {
	err := call.Plan(c, e.RecentPolicies().Policies[string(c.Body.Check.Policy)])
	return err == nil && call.PlanningOf(c).Policy != nil
}
