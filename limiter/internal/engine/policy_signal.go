package engine

import (
	"fmt"

	"limitd/internal/policy"
	"limitd/limiter/internal/record"
)

// MaxSignals bounds the signals that have a stored load.
const MaxSignals = 10_000

// signal takes a name and its values. It stores the load, and adjusts the adaptive limits
// that follow the signal.
func (r *Round) signal(c *Call, args [][]byte) Reply {
	s, err := policy.ParseSignal(args[1:])
	if !policy.ValidName(string(args[0])) {
		err = fmt.Errorf("%.64q is not a valid name for a signal; %s", args[0], policy.NameRule)
	} else if _, at := r.load(args[0]); at == 0 && s.Load >= 0 {
		if r.signals++; r.tx.Table.Count(record.SignalSubkey)+r.signals > MaxSignals {
			err = fmt.Errorf("there are already %d signals; each expires an hour after its last report", MaxSignals)
		}
	}
	if err != nil {
		c.fail(Invalid, "ERR "+err.Error())
		return Reply{}
	}
	adaptive := r.usableDocument(c).Adaptive[string(args[0])]
	expiry := r.tx.Now + policy.SignalTTL
	if s.Load >= 0 {
		r.put(c, r.tx.Key(record.SystemSpace, args[0]), record.SignalSubkey, record.Signal{Load: s.Load, At: r.tx.Now}.Append(nil), expiry)
	}
	for _, rule := range adaptive {
		l := rule.Adaptive.Adjust(r.level(rule), s, r.tx.Now)
		r.put(c, r.tx.Key(record.SystemSpace, rule.OwnScope), record.LevelSubkey, record.Level{Written: rule.Limits[0].PerPeriod(), Level: l}.Append(nil), expiry)
	}
	return Reply{Type: ReplyStatus, Text: "OK"}
}

// load returns a signal's latest load and the time of its report, which is 0 without one.
func (r *Round) load(name []byte) (millionths, at int64) {
	s, _ := loadSystem(r, r.system.Key(record.SystemSpace, name), record.SignalSubkey, record.DecodeSignal)
	return s.Load, s.At
}

// level returns the state of an adaptive rule. It starts again from the rule's limit when
// that is edited.
func (r *Round) level(rule *policy.Rule) policy.Level {
	l, _ := loadSystem(r, r.system.Key(record.SystemSpace, rule.OwnScope), record.LevelSubkey, record.DecodeLevel)
	if start := rule.Limits[0].PerPeriod(); l.Written != start {
		return policy.Level{Limit: start}
	}
	l.Limit = min(max(l.Limit, rule.Adaptive.Min), rule.Adaptive.Max)
	return l.Level
}
