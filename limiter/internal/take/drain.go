package take

import (
	"limitd/algo"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
)

// Drain makes a limit follow what a provider has said is left. The call names the result instead
// of a cost, so any number of workers can send the same one. The answer is what is left afterwards,
// and the wait for one unit.
func (t *Taker) Drain(c *call.Call) error {
	k, l := call.KeyOf(c), &c.Limit
	c.At = t.tx.Now
	var err error
	if c.Body.Pause > 0 {
		err = t.counters.Pause(k, l, c.Body.Pause)
	} else if excess := t.counters.Peek(k, l, 0).Remaining - c.Cost; excess > 0 {
		_, err = t.counters.Apply(k, l, counter.Charge{Cost: excess, Force: true}, &algo.Verdict{})
	}
	c.Verdict = t.counters.Peek(k, l, 1)
	c.Verdict.Allowed = true
	return err
}
