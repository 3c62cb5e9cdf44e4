package call

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/syntax"
)

// ErrMalformed is the error of a call that no front end would make.
var ErrMalformed = errors.New("malformed call")

// CheckOptions validates a call's arguments, except its namespace and the length of its keys.
// maxHold bounds the ttl of a hold and IDTTL, in ns.
func (c *Call) CheckOptions(maxHold int64) error {
	if !c.Op.Known() || (len(c.ID) > 0 && !c.Decides()) {
		return ErrMalformed
	}
	if len(c.ID) > 0 {
		if err := syntax.CheckID(c.ID, c.Peek); err != nil {
			return err
		}
	}
	return operations[c.Op].validate(c, maxHold)
}

// validateOptions checks how a call uses holds, FORCE and IDTTL.
func validateOptions(c *Call, maxHold int64) error {
	switch b := c.Body; {
	case c.Force && (c.Peek || c.Cost < 0 || NamesHold(c)), c.Force && c.Op != Take && c.Op != TakeAll:
		return errors.New("FORCE cannot be used with PEEK, a refund, a hold or a policy")
	case b == nil:
	case len(b.Hold.Name) > MaxID, b.Hold.TTL != 0 && !NamesHold(c):
		return errHoldName
	case b.IDTTL != 0 && len(c.ID) == 0:
		return errors.New("IDTTL needs ID")
	case b.IDTTL < 0 || b.IDTTL > maxHold:
		return errors.New("IDTTL must be from 1ms to limits.max_hold")
	case (c.Reserves() || b.Hold.Action == Renew) && (b.Hold.TTL < 1e6 || b.Hold.TTL > maxHold):
		return errors.New("the ttl of a hold must be from 1ms to limits.max_hold")
	case c.Reserves() && c.Peek:
		return errors.New("a hold cannot be used with PEEK, which reserves nothing")
	case c.Reserves() && c.Op != Check && (c.Op != TakeAll || len(c.ID) > 0):
		return errors.New("a reserve takes no ID: the name of the hold makes it safe to repeat")
	}
	return nil
}

var errHoldName = fmt.Errorf("the name of a hold must have 1 to %d bytes", MaxID)

func validateTake(c *Call, maxHold int64) error {
	if c.Limit.Algorithm == 0 {
		return ErrMalformed
	}
	if c.Body != nil || c.Force || c.Limit.Algorithm == algo.Concurrent {
		if err := cmp.Or(validateOptions(c, maxHold), c.checkAlgorithm(c.Limit.Algorithm, c.Cost)); err != nil {
			return err
		}
	}
	return c.Limit.CheckCost(c.Cost)
}

func validateLease(c *Call, maxTTL int64) error {
	switch b, a := c.Body, c.Limit.Algorithm; {
	case b == nil || a <= algo.Throttle || c.Peek || c.Force || b.IDTTL != 0 || NamesHold(c):
		return errors.New("a lease needs a limit, and takes only MIN, ID and TTL")
	case a == algo.Leaky:
		return errors.New("a leaky limit cannot be leased, because it gives each call its own delay: use gcra")
	case a == algo.Concurrent:
		return errors.New("a concurrent limit cannot be leased: take a permit with RL.RESERVE")
	case b.Lease.Max < 1:
		return fmt.Errorf("max must be 1 or more, not %d: it is the most units to lease", b.Lease.Max)
	case c.Cost < 1 || c.Cost > b.Lease.Max:
		return fmt.Errorf("min must be from 1 to max (%d), not %d", b.Lease.Max, c.Cost)
	case b.Lease.TTL != 0 && (b.Lease.TTL < 1e6 || b.Lease.TTL > maxTTL):
		return errors.New("the ttl of a lease must be from 1ms to limits.max_hold")
	}
	return nil
}

func validateDrain(c *Call, maxPause int64) error {
	switch b, a := c.Body, c.Limit.Algorithm; {
	case b == nil || a <= algo.Throttle || c.Peek || c.Force || b.IDTTL != 0 || NamesHold(c):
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

func validateCommand(c *Call, maxHold int64) error {
	if c.Body == nil {
		return ErrMalformed
	}
	return validateOptions(c, maxHold)
}

func validateSettle(c *Call, maxHold int64) error {
	if !NamesHold(c) {
		return errHoldName
	}
	return cmp.Or(validateOptions(c, maxHold), c.Body.Hold.check())
}

func validateCheck(c *Call, maxHold int64) error {
	if c.Body == nil || c.Body.Check == nil {
		return errors.New("a check needs a policy")
	}
	return cmp.Or(validateOptions(c, maxHold), c.Body.Check.check(c.Reserves()))
}

func (c *Call) checkAlgorithm(a algo.Algorithm, cost int64) error {
	switch {
	case a == algo.Concurrent && !c.Peek && cost != 0 && !c.Reserves():
		return errors.New("a concurrent limit has only holds: take a permit with RL.RESERVE (HTTP: hold and ttl; Go: Acquire) and cancel it when done")
	case a == algo.Leaky && c.Reserves():
		return errors.New("a leaky limit takes no holds: use another algorithm")
	}
	return nil
}

func (h *Hold) check() error {
	if h.Action > Abandon || h.Outcome > Failure || len(h.Costs) > MaxParts {
		return fmt.Errorf("a hold is committed, cancelled or renewed, with at most %d costs", MaxParts)
	}
	for i, cost := range h.Costs {
		listed := cost.For == CostOfNext
		switch {
		case cost.Units < 0:
			return fmt.Errorf("a cost must be 0 or more, not %d", cost.Units)
		case !listed && cost.For != CostOfCall && !policy.ValidName(cost.For):
			return fmt.Errorf("%.64q is not the name of an attribute", cost.For)
		case listed != (h.Costs[0].For == CostOfNext):
			return errors.New("COSTS cannot be used with COST or name=n")
		case !listed && slices.ContainsFunc(h.Costs[:i], func(other ActualCost) bool { return other.For == cost.For }):
			return errors.New("a cost is given twice")
		}
	}
	return nil
}

func (k *PolicyCheck) check(reserves bool) error {
	switch {
	case len(k.Policy) > policy.MaxName:
		return fmt.Errorf("the name of a policy has at most %d bytes", policy.MaxName)
	case len(k.Items) == 0 || len(k.Items) > MaxParts:
		return fmt.Errorf("a check has 1 to %d sets of attributes, not %d", MaxParts, len(k.Items))
	case reserves && (len(k.Items) > 1 || k.Items[0].Cost < 0 || k.Items[0].Peek):
		return errors.New("a hold needs one set of attributes and a cost of 0 or more")
	case k.size() > maxCheckBytes:
		return fmt.Errorf("the attributes of a call have at most %d bytes in all", maxCheckBytes)
	}
	for i := range k.Items {
		if err := policy.CheckAttrs(k.Items[i].Attrs); err != nil {
			return err
		}
	}
	return nil
}

func validateParts(c *Call, maxHold int64) error {
	if err := validateOptions(c, maxHold); err != nil {
		return err
	}
	if n := len(c.Parts); n < 1 || n > MaxParts {
		return fmt.Errorf("count must be 1 to %d, not %d: it is the number of limits", MaxParts, n)
	}
	for i := range c.Parts {
		p := &c.Parts[i]
		if p.Limit.Algorithm <= algo.Throttle {
			return ErrMalformed
		}
		if err := cmp.Or(c.checkAlgorithm(p.Limit.Algorithm, p.Cost), syntax.CheckCost("cost", p.Cost)); err != nil {
			return err
		}
	}
	return CheckParts(c.Parts)
}

// CheckParts returns an error that names two parts of a TakeAll if they share a record.
func CheckParts(parts []Part) error {
	for i := range parts {
		for j := range i {
			a, b := &parts[j], &parts[i]
			if bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Limit.Ident(), b.Limit.Ident()) {
				return fmt.Errorf("limits %d (%s) and %d (%s) are the same limit of the same key: those of one algorithm and period share their state", j+1, a.Limit, i+1, b.Limit)
			}
		}
	}
	return nil
}
