package check

import (
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
)

// Parts are what checks and holds are decided with. All belong to one transaction.
type Parts struct {
	Tx        *state.Tx
	Counters  *counter.Counters
	Ledger    *ledger.Ledger
	Documents *document.Store
	Bans      *ban.List
	Rules     *rule.Rules
	Taker     *take.Taker
}

// Checker decides checks in a transaction.
type Checker struct {
	store
	spending
	bans  *ban.List
	rules *rule.Rules
	taker *take.Taker

	steps     []Step // of the present check
	appliedAt int64  // see Reset
}

// NewChecker returns a checker. Call Reset whenever its transaction begins.
func NewChecker(p Parts) Checker {
	return Checker{store: storeOf(p), bans: p.Bans, rules: p.Rules, taker: p.Taker}
}

// Reset forgets the previous transaction. If the next one reads only committed state, appliedAt is
// a cluster time before which it has all decisions. Otherwise it is 0.
func (k *Checker) Reset(appliedAt int64) {
	k.steps = k.steps[:0]
	k.spent = nil
	k.appliedAt = appliedAt
}

// Step is a matching rule during a check.
type Step struct {
	rule.Step
	item      int   // whose attributes it has matched
	due       int64 // the units that the call has charged now
	heldUntil int64 // if they are charged at a commit, the expiry of the hold
	claimed   bool  // the hold's last claim is for them
	repeated  bool  // its totals have had the call's ID
}

// Steps returns those of the check that was last peeked.
func (k *Checker) Steps() []Step { return k.steps }

// Check decides a check, and sets its answer. A denial is not an error.
func (k *Checker) Check(c *call.Call) (err error) {
	hasID, reserves := len(c.ID) > 0, c.Reserves() && !k.tx.InFallback()
	var digest [16]byte
	if hasID || reserves {
		digest = call.Digest(c)
	}
	var lapsed *storedCheck
	if hasID {
		lapsed, err = k.repeatCheck(c, digest)
		if err != nil || c.Repeated {
			return err
		}
	}
	if reserves {
		if h := k.findHold(nameOf(c), c.NS); h != nil {
			return k.repeatReserve(c, h, digest)
		}
	}
	if err := k.Peek(c); err != nil {
		return err
	}
	class := state.Enforced
	if k.tx.InFallback() { // its table has a bound of its own
		class = state.Unbounded
	}
	k.beginSpending(k.tx, class, (hasID || reserves) && call.PlanningOf(c).Policy.Refunds)
	if lapsed != nil && !k.mayRetryLapsed(lapsed) {
		if c.Verdict.Allowed {
			return errLapsed
		}
		return nil
	}
	if c.Verdict.Allowed && !c.Peek {
		if err := k.admit(c, reserves, digest); err != nil {
			return err
		}
	}
	if !c.Verdict.Allowed { // by either pass
		return k.recordDenied(c, digest)
	}
	return nil
}

// CheckLocally is Check in a read-only transaction. It reports whether its answer stands; see
// [call.StandsLocally].
func (k *Checker) CheckLocally(c *call.Call, leading bool) bool {
	if k.Peek(c) != nil { // the error may come from an old document
		return false
	}
	return !k.WritesIfDenied(c) && call.StandsLocally(&c.Verdict, c.Peek, leading)
}

// Peek is the first pass. It finds the steps of a check, and sets the answer that they give
// without a charge.
func (k *Checker) Peek(c *call.Call) error {
	q := c.Body.Check
	p, err := k.documents.Policy(q.Policy)
	if err != nil {
		return err
	}
	planning := call.PlanningOf(c)
	banned := !k.knownUnbanned(planning, p) && k.FindBans(c, p)
	invalid := call.Plan(c, p)
	planning.UnbannedAt = k.appliedAt
	if banned {
		planning.UnbannedAt = 0
	}
	if invalid != nil && !banned { // a ban comes first, because some gateways admit a call that fails
		return call.Errorf(call.Invalid, "ERR %v; not charged", invalid)
	}
	c.At = k.tx.Now
	q.Version = k.documents.Version()
	q.Headers = p.Headers
	q.Recorded = false
	k.steps = k.steps[:0]
	k.rules.Reset()
	if invalid == nil {
		for i := range q.Items {
			k.peekItem(c, i)
		}
	}
	k.tx.Listed += len(k.steps) / 4
	if k.tx.Timing != state.AfterCommit && k.usesBudget() {
		k.tx.Synchronously()
	}
	k.Summarise(c, before)
	return nil
}

// peekItem adds and decides the steps of one item.
func (k *Checker) peekItem(c *call.Call, item int) {
	it := &c.Body.Check.Items[item]
	plan := &call.MatchOf(it).Plan
	for i := range plan.Steps {
		k.steps = append(k.steps, Step{Step: rule.Step{Step: &plan.Steps[i], Peek: c.Peek || it.Peek}, item: item})
		s := &k.steps[len(k.steps)-1].Step
		k.rules.Resolve(s)
		k.rules.Peek(s)
	}
	for i := range plan.Waived {
		s := rule.Step{Step: &plan.Waived[i]}
		if k.rules.PeekWaived(&s) {
			k.steps = append(k.steps, Step{Step: s, item: item})
		}
	}
}

func (k *Checker) usesBudget() bool {
	for i := range k.steps {
		if k.steps[i].Rule.Budget != "" {
			return true
		}
	}
	return false
}

// knownUnbanned reports whether the check's local pass found no ban, and none has been added since.
func (k *Checker) knownUnbanned(planning *call.Planning, p *policy.Policy) bool {
	return planning.UnbannedAt != 0 && planning.Policy == p && k.bans.Any() && k.bans.Changed() < planning.UnbannedAt
}

// FindBans notes the ban of each item of a check, and reports whether any has one.
func (k *Checker) FindBans(c *call.Call, p *policy.Policy) (banned bool) {
	items := c.Body.Check.Items
	for i := range items {
		if k.bans.Match(&call.MatchOf(&items[i]).Ban, p, items[i].Attrs, false) {
			banned = true
		}
	}
	return banned
}

// admit charges a check that has passed the first pass. It denies the check if that is overdrawn.
func (k *Checker) admit(c *call.Call, reserves bool, digest [16]byte) error {
	p := call.PlanningOf(c).Policy
	var h *storedHold
	if reserves {
		h = k.newHold(c, record.PolicySpace, digest)
		h.Charges = p.OnExpiry == policy.ExpiryCharges
		h.Lasting = h.Charges && k.tx.Turn.Version >= fsm.VersionLastingHolds
	}
	err := k.tx.Atomically(func() error {
		charged, err := k.chargeSteps(c, h)
		if err == nil && h != nil {
			err = k.createHold(c, h, k.options.Class)
		}
		if err != nil {
			return err
		}
		switch {
		case !charged && h == nil:
			return k.book(c, digest, idUnused)
		case p.OnError == policy.FailClosed:
			return k.book(c, digest, idRequired)
		}
		// An error would be answered by on_error, which would neither charge nor limit.
		return k.book(c, digest, idWanted)
	})
	if err == rule.ErrOverdrawn {
		return nil
	}
	return err
}

// chargeSteps is the second pass. h is nil for a call without a hold. It reports whether an
// enforced rule was charged: the others must not use up the call's ID.
func (k *Checker) chargeSteps(c *call.Call, h *storedHold) (charged bool, _ error) {
	for i := range k.steps {
		s := &k.steps[i]
		s.After = s.Before
		if s.Peek {
			continue
		}
		writes := k.tx.Writes()
		err := k.chargeStep(s, h)
		if err == rule.ErrOverdrawn {
			s.Before = s.After
			k.Summarise(c, before)
		}
		if err != nil {
			return false, err
		}
		k.noteDue(s, h)
		if s.Mode == policy.Enforce && k.tx.Writes() != writes {
			charged = true
		}
	}
	k.Summarise(c, After)
	return charged, nil
}

// chargeStep charges one step. If that fails for a rule that is not enforced, the call goes on without it.
func (k *Checker) chargeStep(s *Step, h *storedHold) error {
	var hold *record.Hold
	if h != nil {
		hold = &h.Hold
	}
	charge := func() (err error) {
		s.claimed, err = k.rules.Charge(&s.Step, hold, k.options)
		return err
	}
	if s.Mode == policy.Enforce {
		return charge()
	}
	if !k.tx.Try(charge) {
		s.Discard()
	}
	return nil
}

func before(s *Step) *call.Result { return &s.Before }

// After returns the result of a step's charge, for Summarise.
func After(s *Step) *call.Result { return &s.After }

// Summarise sets the answer of a check from its bans and from a result of each step.
func (k *Checker) Summarise(c *call.Call, resultOf func(*Step) *call.Result) {
	q := c.Body.Check
	for i := range q.Items {
		it := &q.Items[i]
		match := call.MatchOf(it)
		it.Result = call.NoLimit
		if match.Ban.Reason == policy.Banned {
			it.Result = match.Ban
		} else if match.Plan.Exempt {
			it.Reason = policy.Exempt
		}
	}
	q.Hits = q.Hits[:0]
	for i := range k.steps {
		s := &k.steps[i]
		if s.Mode == policy.Enforce {
			call.Merge(&q.Items[s.item].Result, resultOf(s))
		} else if !resultOf(s).Allowed && len(q.Hits) < policy.MaxMatched {
			q.Hits = append(q.Hits, call.Hit{Rule: s.Rule.Name, Mode: s.Mode, Key: s.Key})
		}
	}
	call.ConcludeCheck(c)
	if !q.Allowed {
		q.Hits = q.Hits[:0]
	}
}
