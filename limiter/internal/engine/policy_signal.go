package engine

import (
	"fmt"

	"limitd/internal/policy"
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
		if r.signals++; r.tab.Count(signalIdent)+r.signals > MaxSignals {
			err = fmt.Errorf("there are already %d signals; each expires an hour after its last report", MaxSignals)
		}
	}
	if err != nil {
		c.fail(Invalid, "ERR "+err.Error())
		return Reply{}
	}
	adaptive := r.usableDocument(c).Adaptive[string(args[0])]
	expiry := r.now + policy.SignalTTL
	if s.Load >= 0 {
		r.put(c, r.tx.Key(systemSpace, args[0]), signalIdent, appendVarints(nil, s.Load, r.now), expiry)
	}
	for _, rule := range adaptive {
		l := rule.Adaptive.Adjust(r.level(rule), s, r.now)
		r.put(c, r.tx.Key(systemSpace, rule.OwnScope), levelIdent, appendVarints(nil, rule.Limits[0].PerPeriod(), l.Limit, l.Due), expiry)
	}
	return Reply{Type: ReplyStatus, Text: "OK"}
}

// load returns a signal's latest load and the time of its report, which is 0 without one.
func (r *Round) load(name []byte) (load, at int64) {
	getNumbers(r.system, r.system.Key(systemSpace, name), signalIdent, &load, &at)
	return load, at
}

// level returns the state of an adaptive rule. It starts again from the rule's limit when
// that is edited.
func (r *Round) level(rule *policy.Rule) (l policy.Level) {
	var from int64
	getNumbers(r.system, r.system.Key(systemSpace, rule.OwnScope), levelIdent, &from, &l.Limit, &l.Due)
	if start := rule.Limits[0].PerPeriod(); from != start {
		return policy.Level{Limit: start}
	}
	l.Limit = min(max(l.Limit, rule.Adaptive.Min), rule.Adaptive.Max)
	return l
}
