package rule

import (
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

func (r *Rules) penalty(k txn.Key, subkey []byte) policy.Penalty {
	p, _ := state.Load(r.tx, k, subkey, record.DecodePenalty)
	return policy.Penalty(p)
}

// Block returns the last block of a resolved step's key, which may be over.
func (r *Rules) Block(s *Step) policy.Penalty { return r.penalty(s.CounterKey, record.BlockSubkey) }

// blockIfExhausted blocks a key whose limit has too little left for another call. A charge
// that arrives during a block does not extend it.
func (r *Rules) blockIfExhausted(a *Account, t *policy.Terms, left int64, o ledger.Options) error {
	if t.Block == nil || left >= max(1, t.Cost) {
		return nil
	}
	p := r.penalty(a.CounterKey, record.BlockSubkey)
	if p.Until > r.tx.Now {
		return nil
	}
	p = p.Next(t.Block, r.tx.Now)
	if err := r.putPenalty(a, record.BlockSubkey, p, p.Until+t.Forget, o); err != nil {
		return err
	}
	return r.announce(a, event.Event{Type: event.Block, Value: p.Count, Detail: "for " + algo.FormatDuration(p.Until-r.tx.Now)})
}

// startGap makes the key wait before its next call, if the rule has gaps.
func (r *Rules) startGap(a *Account, t *policy.Terms, o ledger.Options) error {
	if t.Gaps == nil {
		return nil
	}
	p := r.penalty(a.CounterKey, record.GapSubkey).Next(t.Gaps, r.tx.Now)
	return r.putPenalty(a, record.GapSubkey, p, max(p.Until, r.tx.Now+t.Forget), o)
}

func (r *Rules) putPenalty(a *Account, subkey []byte, p policy.Penalty, expiry int64, o ledger.Options) error {
	value := record.Penalty(p).Append(r.tx.Scratch[:0])
	return r.tx.StoreBeside(classFor(o.Class, a.optional), a.CounterKey, subkey, value, expiry)
}

// Under a rule that allows one open attempt, an attempt that holds nothing on the rule's limits holds a permit of this one.
var oneAttempt, _ = algo.Parse("concurrent:1")

// holdAttempt adds that permit to what a step holds, if it is needed.
func (r *Rules) holdAttempt(s *Step, held []record.HeldLimit, h *record.Hold, o ledger.Options) ([]record.HeldLimit, error) {
	if slices.ContainsFunc(held, func(l record.HeldLimit) bool { return l.Units > 0 }) {
		return held, nil
	}
	permit, err := r.hold(s, &oneAttempt, 1, h, o)
	return append(held[:min(len(held), policy.MaxLimits-1)], permit), err
}

// attemptWait returns how long to wait for the key's open attempt. It is 0 if the key has none,
// or if the rule allows several.
func (r *Rules) attemptWait(s *Step) int64 {
	if !s.Rule.OneAttempt() {
		return 0
	}
	until := r.counters.Held(s.CounterKey, oneAttempt.HeldIdent()).Until
	for i := range s.InForce {
		until = max(until, r.counters.Held(s.CounterKey, s.InForce[i].HeldIdent()).Until)
	}
	return r.counters.WaitForHold(until)
}

// outcomes returns the key's recent successes and failures, for a rule with a failure ratio.
func (r *Rules) outcomes(k txn.Key) []policy.Outcomes {
	history, _ := state.Load(r.tx, k, record.RatioSubkey, record.DecodeOutcomes)
	return history
}

func (r *Rules) recordOutcome(k txn.Key, ratio policy.Ratio, failed bool, class state.Class) error {
	history := ratio.Record(r.outcomes(k), failed, r.tx.Now)
	value := record.Outcomes(history).Append(r.tx.Scratch[:0])
	return r.tx.Store(class, k, record.RatioSubkey, value, history[len(history)-1].Expiry)
}
