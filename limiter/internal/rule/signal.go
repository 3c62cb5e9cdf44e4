package rule

import (
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// signal returns a signal's latest load and the time of its report, which is 0 without one.
func (r *Rules) signal(name []byte) record.Signal {
	s, _ := state.LoadSystem(r.tx, record.SystemSpace, name, record.SignalSubkey, record.DecodeSignal)
	return s
}

// level returns the state of an adaptive rule. It starts again from the rule's limit when
// that is edited.
func (r *Rules) level(rule *policy.Rule) policy.Level {
	l, _ := state.LoadSystem(r.tx, record.SystemSpace, rule.OwnScope, record.LevelSubkey, record.DecodeLevel)
	if start := rule.Limits[0].PerPeriod(); l.Written != start {
		return policy.Level{Limit: start}
	}
	l.Limit = min(max(l.Limit, rule.Adaptive.Min), rule.Adaptive.Max)
	return l.Level
}

// Adapt moves the limit of an adaptive rule after a report of its signal.
func (r *Rules) Adapt(rule *policy.Rule, s policy.Signal) error {
	level := record.Level{Written: rule.Limits[0].PerPeriod(), Level: rule.Adaptive.Adjust(r.level(rule), s, r.tx.Now)}
	k := r.tx.Key(record.SystemSpace, rule.OwnScope)
	return r.tx.Store(state.Admin, k, record.LevelSubkey, level.Append(nil), r.tx.Now+policy.SignalTTL)
}
