package ledger

import (
	"cmp"
	"math"

	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// retentionTTL outlasts the longest keep after the end of any period that is open now.
const retentionTTL = 2 * int64(policy.MaxDuration)

func (l *Ledger) retention(scope []byte) record.Retention {
	r, expiry := state.Load(l.tx, l.tx.Key(record.SystemSpace, scope), record.RetentionSubkey, record.DecodeRetention)
	if expiry == 0 {
		r.Expired = math.MinInt64
	}
	return r
}

// ChangeKeep remembers how far back the totals of a scope may have expired, when the new keep will
// no longer tell. A keep of 0 is none.
func (l *Ledger) ChangeKeep(scope []byte, from, to int64) error {
	if l.tx.Turn.Version < fsm.VersionRetention {
		return nil
	}
	if to > 0 && to <= from {
		return nil
	}
	r := l.retention(scope)
	last := cmp.Or(from, r.Removed)
	if last == 0 { // the scope has never had totals
		return nil
	}
	r.Expired = max(r.Expired, l.tx.Now-last)
	r.Removed = 0
	if to == 0 {
		r.Removed = last
	}
	return l.tx.Store(state.Unbounded, l.tx.Key(record.SystemSpace, scope), record.RetentionSubkey, r.Append(nil), l.tx.Now+retentionTTL)
}

// expiredUntil returns the latest date on which a period of the rule can have ended whose total has
// expired. An adjustment must not create that total again, or it would replace the invoiced sum in an export.
func (l *Ledger) expiredUntil(rule *policy.Rule) int64 {
	return max(l.tx.Now-rule.Keep, l.retention(rule.Scope).Expired) + l.tx.Offset
}
