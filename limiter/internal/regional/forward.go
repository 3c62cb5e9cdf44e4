package regional

import (
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
)

// mayAdmit reports whether a check names a regional policy, and this node is a non-voter.
func (b *Backlog) mayAdmit(c *call.Call, doc *policy.Compiled) bool {
	if !doc.HasRegional {
		return false
	}
	p := doc.Policies[string(c.Body.Check.Policy)]
	return p != nil && p.Regional > 0 && b.cfg.NonVoter()
}

// Forwarding counts calls that go to the leader. It returns the number of the last report that they
// must not overtake, or 0. doc is the document in use, or nil. leased says that the node has a read lease.
func (b *Backlog) Forwarding(calls []call.Call, doc *policy.Compiled, leased bool) (number uint64) {
	if doc == nil {
		return 0
	}
	for i := range calls {
		c := &calls[i]
		if c.Op != call.Check || !b.mayAdmit(c, doc) {
			continue
		}
		meta := call.MetaOf(c)
		if !leased {
			meta.ForwardCause = uint8(causeStale)
		}
		b.forwarded[meta.ForwardCause].Add(1)
	}
	if !b.used.Load() {
		return 0
	}
	for i := range calls {
		number = max(number, b.precedes(&calls[i], doc))
	}
	return number
}

// precedes returns the number of the last report that could change the answer or the effect of a
// call: one that shares a key or an ID with it.
//
// Such a call can take two round trips. If the reports take half of limits.request_timeout, it gets -TRYAGAIN.
func (b *Backlog) precedes(c *call.Call, doc *policy.Compiled) (number uint64) {
	for i := range call.SubCalls(c) {
		number = max(number, b.precedes(&c.Body.Calls[i], doc))
	}
	all := followsAll(c, doc)
	b.mu.Lock()
	defer b.mu.Unlock()
	if all {
		return b.last()
	}
	if len(c.ID) > 0 {
		number = max(number, b.latest[idName(c)])
	}
	if c.Op != call.Check {
		return number
	}
	for i := range c.Body.Check.Items {
		for _, s := range call.MatchOf(&c.Body.Check.Items[i]).Plan.Steps {
			number = max(number, b.latest[string(s.Key)])
		}
	}
	return number
}

// followsAll reports whether a call has to wait for all reports, because its keys are not known.
func followsAll(c *call.Call, doc *policy.Compiled) bool {
	switch c.Op {
	case call.Flush, call.FlushAll:
		return true
	case call.Command:
		return call.CommandOf(c).Needs == 0 // administration
	case call.Check: // the leader may have a document under which it is valid
		p := doc.Policies[string(c.Body.Check.Policy)]
		return p == nil || call.Plan(c, p) != nil
	}
	return false
}
