package engine

import (
	"bytes"
	"slices"
	"sync"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

// maxFallback bounds the memory of the counters for on_error = "local". They start afresh
// when they reach it.
const maxFallback = 64 << 20

// fallback holds this node's own counters for on_error = "local".
type fallback struct {
	mu    sync.Mutex
	local *Offline

	readers sync.Pool // *Round; an overloaded leader asks for each call that it refuses
}

// Undecided reports whether a status says that a valid call failed because the cluster was unavailable or full.
func Undecided(s Status) bool {
	switch s {
	case TryAgain, InDoubt, ClusterDown, Busy, Loading, OOM, IDsFull, HoldsFull:
		return true
	}
	return false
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
func (e *Engine) Degrade(c *Call, o Outage) (cancel *Call) {
	applied, ok := e.fallback.readers.Get().(*Round)
	if !ok {
		applied = e.newRound(0)
	}
	applied.beginReadOnly(e.f.Table(), o.Now, e.f.State().Offset)
	k := c.Body.Check
	applied.patience = UntilCompiled
	p := applied.document().Policies[string(k.Policy)]
	if p == nil || p.OnError == policy.FailClosed && (c.Status == InDoubt || !applied.findBans(p, k.Items)) {
		e.fallback.readers.Put(applied)
		return nil
	}
	mayHold := c.Status == InDoubt && c.Reserves()
	c.fail(OK, "")
	applied.peekCheck(c)
	if c.Status != OK {
		return nil
	}
	defer e.countDegraded(c, applied) // once the answer is final
	applied.summarise(c, (*step).firmDenial)
	denied := !k.Allowed
	if p.OnError == policy.FailLocal && !denied {
		applied.summarise(c, applied.exhaustion)
	}
	exhausted := !k.Allowed
	c.At = o.Date
	if p.OnError == policy.FailLocal && (!exhausted || applied.anySpent(c)) {
		e.decideLocally(c, applied, o.Voters)
	}
	if denied {
		c.fail(OK, "")
		applied.summarise(c, (*step).firmDenial)
		return nil
	}
	if exhausted {
		c.fail(OK, "")
		applied.summarise(c, applied.exhaustion)
	}
	for j := range k.Items {
		k.Items[j].Reason = policy.Degraded
	}
	c.concludeCheck()
	switch {
	case !mayHold:
	case c.Status == OK && k.Allowed:
		return abandonCall(c)
	default: // a denial would say that nothing is held and the name is free
		c.fail(InDoubt, "")
	}
	return nil
}

// firmDenial returns the step's denial if it holds whatever has been charged meanwhile: a
// ban, a block, a gap, or a cost that can never pass.
func (s *step) firmDenial() *Result {
	if x := &s.before; !x.Allowed && (x.RetryAfter == algo.Never || x.Reason == policy.Blocked || s.inGap) {
		return x
	}
	return &unlimited
}

// exhaustion returns the step's result on the applied state. It leaves out concurrent limits,
// whose permits cannot be released during an outage.
func (r *Round) exhaustion(s *step) *Result {
	if s.before.Allowed {
		return &unlimited
	}
	rated := *s
	rated.limits = slices.DeleteFunc(slices.Clone(s.limits), func(l algo.Limit) bool { return l.Algorithm == algo.Concurrent })
	r.peekStep(&rated)
	return &rated.before
}

func (e *Engine) decideLocally(c *Call, applied *Round, countVoters func() int) {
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
	r.system, r.doc, r.version, r.share = applied.system, applied.doc, applied.version, int64(voters)
	f.local.decide(c)
	r.system = nil // it must not keep a replaced table alive
}

const commandAbandon = "hold.abandon" // the hold's name, the digest of its check

func abandonCall(c *Call) *Call {
	digest := checkDigest(c)
	args := [][]byte{[]byte(commandAbandon), bytes.Clone(c.Body.Hold.Name), digest[:]}
	return &Call{Op: Command, Owner: c.Owner, Body: &Body{Args: args, User: auth.Anyone}}
}

// abandonHold cancels a hold if the given check created it. If there is none, it uses up the
// name, because the check may still be on its way.
func (r *Round) abandonHold(c *Call, args [][]byte) Reply {
	cancel := &Call{Op: Settle, Owner: c.Owner, Body: &Body{Hold: Hold{Name: args[0], Action: Cancel}}}
	switch h := r.findHold(cancel); {
	case h == nil:
		r.putHold(cancel, &holdRecord{Hold: record.Hold{Settled: true, Until: r.tx.Now}, ns: record.PolicySpace})
	case bytes.Equal(h.Digest[:], args[1]):
		r.settle(cancel)
	}
	c.Status = cancel.Status
	return Reply{}
}
