package call

import (
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/request"
)

// Level is the entry version that all members must read before the call can be used.
func Level(c *Call) uint8 {
	op := &operations[c.Op]
	v := max(op.since, fsm.VersionTxn*oneIf(c.Force || c.Body != nil))
	if op.level != nil {
		v = max(v, op.level(c))
	}
	if len(c.More) > oldFrameKeys || (c.Body != nil && len(c.Body.Args) > oldFrameKeys) {
		v = max(v, fsm.VersionBulk)
	}
	return v
}

// LimitLevel is the entry version that all members must read to decode a limit, or 0.
func LimitLevel(l *algo.Limit) uint8 {
	return max(fsm.VersionTxn*oneIf(l.Extended()), fsm.VersionOperations*oneIf(l.Cyclic() || l.Staged()))
}

// OnZeroLimit reports whether a call charges a limit of zero. Its answer depends on no state, so
// it needs no feature level.
func OnZeroLimit(c *Call) bool {
	if c.Force || c.Body != nil {
		return false
	}
	for i := 0; c.Op == TakeAll && i < len(c.Parts); i++ {
		if c.Parts[i].Limit.Burst == 0 {
			return true
		}
	}
	return c.Op == Take && c.Limit.Burst == 0 && c.Cost >= 0
}

func partsLevel(c *Call) (v uint8) {
	for i := range c.Parts {
		v = max(v, LimitLevel(&c.Parts[i].Limit))
	}
	return v
}

func execLevel(c *Call) (v uint8) {
	for i := range c.Body.Calls {
		v = max(v, Level(&c.Body.Calls[i]))
	}
	return v
}

func commandLevel(c *Call) uint8 {
	doc := c.Body.proposed
	switch {
	case doc != nil && doc.NeedsLevel6:
		return fsm.VersionBill
	case doc != nil && doc.NeedsLevel5, namesLiteral(c):
		return fsm.VersionLedger
	case doc != nil && (doc.UsesAlways || doc.NeedsLevel4), hasMessage(c):
		return fsm.VersionAlways
	}
	return CommandOf(c).Since
}

// namesLiteral reports whether an administrative command has an attribute from [policy.Literal].
func namesLiteral(c *Call) bool {
	cmd := CommandOf(c)
	return cmd.Needs == 0 && !cmd.Routine && slices.ContainsFunc(c.Body.Args, policy.MarkedLiteral)
}

// hasMessage reports whether a command sets the document with a message, which releases below
// level 4 would drop.
func hasMessage(c *Call) bool {
	if !Proposes(c) {
		return false
	}
	q, _ := request.Decode(c.Body.Args)
	set, ok := q.(*request.SetPolicies)
	return ok && set.Message != ""
}
