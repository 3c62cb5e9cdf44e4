package engine

import (
	"errors"
	"fmt"

	"limitd/algo"
	"limitd/limiter/internal/counter"
)

// A drain makes a limit follow what a provider has said. It names the result instead of a
// cost, so any number of workers can send the same one.

func validateDrain(c *Call, maxPause int64) error {
	switch b, a := c.Body, c.Limit.Algorithm; {
	case b == nil || a <= algo.Throttle || c.Peek || c.Force || b.IDTTL != 0 || c.namesHold():
		return errors.New("a drain needs a limit, and takes only TO and FOR")
	case a == algo.Leaky || a == algo.Concurrent:
		return errors.New("a leaky or concurrent limit cannot be drained: use gcra, as in 50/1s")
	case c.Cost < 0:
		return fmt.Errorf("TO must be 0 or more, not %d: it is the most units to leave", c.Cost)
	case b.Pause == 0:
		return nil
	case b.Pause < 1e6 || b.Pause > maxPause:
		return errors.New("FOR must be from 1ms to limits.max_hold")
	case c.Cost > 0:
		return errors.New("FOR leaves nothing, so TO must be 0")
	}
	return c.Limit.CheckPause()
}

// drain answers with what is left afterwards, and the wait for one unit.
func (r *Round) drain(c *Call) {
	k, l := c.key(), &c.Limit
	c.At = r.tx.Now
	if c.Body.Pause > 0 {
		c.failOn(r.counters.Pause(k, l, c.Body.Pause))
	} else {
		excess := r.counters.Peek(k, l, 0).Remaining - c.Cost
		if excess > 0 {
			_, err := r.counters.Apply(k, l, counter.Charge{Cost: excess, Force: true}, &algo.Verdict{})
			c.failOn(err)
		}
	}
	c.Verdict = r.counters.Peek(k, l, 1)
	c.Verdict.Allowed = true
}

var drainArgs = codec{
	func(dst []byte, c *Call) []byte {
		return appendVarints(appendString(dst, c.Limit.String()), c.Cost, c.Body.Pause)
	},
	func(r *frameReader, c *Call) {
		c.Limit, c.Cost = r.limit(), r.varint()
		c.body().Pause = r.varint()
	},
}
