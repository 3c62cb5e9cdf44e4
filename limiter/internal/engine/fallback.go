package engine

import (
	"sync"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/state"
)

// maxFallback bounds the memory of the counters for on_error = "local". They start afresh
// when they reach it.
const maxFallback = 64 << 20

// fallback holds this node's own counters for on_error = "local".
type fallback struct {
	mu    sync.Mutex
	local *Offline

	readers sync.Pool // *deciders; an overloaded leader needs one for each call that it refuses
}

// Outage is what a node knows while the cluster cannot decide.
type Outage struct {
	Now    int64      // a lower bound of cluster time
	Date   int64      // this node's wall clock, because cluster time stands still without a leader
	Voters func() int // may be nil
}

// Degrade answers an undecided Check if its policy allows that, or if it is banned. It uses the document, bans,
// overrides, blocks and signals that this node has applied. If the cluster may yet create a hold
// for the check, it returns the call that cancels it.
func (e *Engine) Degrade(c *call.Call, o Outage) (cancel *call.Call) {
	applied, ok := e.fallback.readers.Get().(*deciders)
	if !ok {
		applied = &deciders{}
		applied.connect(e, 0)
	}
	applied.beginReadOnly(e.f.Table(), o.Now, e.f.State().Offset, 0)
	applied.documents.Patience = document.UntilCompiled
	p := applied.documents.Current().Policies[string(c.Body.Check.Policy)]
	if !degrades(c, p, applied) {
		e.fallback.readers.Put(applied)
		return nil
	}
	mayHold := c.Status == call.InDoubt && c.Reserves()
	call.SetError(c, applied.checker.Peek(c))
	if c.Status != call.OK {
		return nil
	}
	if firm := e.answerInOutage(c, p, applied, o); mayHold && !firm {
		if c.Status == call.OK && c.Verdict.Allowed {
			cancel = check.AbandonCall(c)
		} else { // a denial would say that nothing is held and the name is free
			call.SetError(c, call.InDoubt)
		}
	}
	if c.Status == call.OK && !c.Repeated {
		e.unrecorded.Add(applied.checker.Unbilled(c))
	}
	return cancel
}

// degrades reports whether the node answers an undecided check under a policy, which may be nil.
func degrades(c *call.Call, p *policy.Policy, applied *deciders) bool {
	if p == nil {
		return false
	}
	if p.OnError != policy.FailClosed {
		return true
	}
	return c.Status != call.InDoubt && applied.checker.FindBans(c, p)
}

// answerInOutage answers a check that applied has peeked. It reports whether the answer is a firm
// denial, which the cluster would have given too. Any other answer has the reason Degraded.
func (e *Engine) answerInOutage(c *call.Call, p *policy.Policy, applied *deciders, o Outage) (firm bool) {
	checker, local := &applied.checker, p.OnError == policy.FailLocal
	checker.AnswerFirmly(c)
	firm = !c.Verdict.Allowed
	if local && !firm {
		checker.AnswerByUsage(c)
	}
	denied := !c.Verdict.Allowed
	c.At = o.Date
	if local && (!denied || checker.WritesIfDenied(c)) {
		e.decideInFallback(c, applied, o.Voters)
	}
	// A denial by the applied state replaces whatever the fallback has answered.
	if firm {
		call.SetError(c, nil)
		checker.AnswerFirmly(c)
		return true
	}
	if denied {
		call.SetError(c, nil)
		checker.AnswerByUsage(c)
	}
	for i := range c.Body.Check.Items {
		c.Body.Check.Items[i].Reason = policy.Degraded
	}
	call.ConcludeCheck(c)
	return false
}

// decideInFallback decides a check on this node's own counters, with its share of each limit.
func (e *Engine) decideInFallback(c *call.Call, applied *deciders, countVoters func() int) {
	voters := 1
	if countVoters != nil {
		voters = max(1, countVoters())
	}
	f := &e.fallback
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.local == nil || f.local.f.Table().Used() > maxFallback {
		f.local = &Offline{r: e.NewRound(), f: fsm.New(nil)}
	}
	f.local.begin(c.At)
	r := f.local.r
	r.tx.Fallback = state.Fallback{Applied: &applied.tx, Voters: int64(voters)}
	r.documents.Follow(&applied.documents)
	f.local.decide(c)
	r.tx.Fallback = state.Fallback{} // it must not keep a replaced table alive
}
