package ledger

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// retentionTTL outlasts the longest keep after the end of any period that is open now.
const retentionTTL = 2 * int64(policy.MaxDuration)

func (l *Ledger) retention(key []byte) record.Retention {
	r, expiry := state.Load(l.tx, l.tx.Key(record.SystemSpace, key), record.RetentionSubkey, record.DecodeRetention)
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
	return l.putRetention(scope, r)
}

func (l *Ledger) putRetention(key []byte, r record.Retention) error {
	return l.tx.Store(state.Unbounded, l.tx.Key(record.SystemSpace, key), record.RetentionSubkey, r.Append(nil), l.tx.Now+retentionTTL)
}

// notePurged remembers that totals up to a date have gone, under a key of purges.
func (l *Ledger) notePurged(key []byte, until int64) error {
	if l.tx.Turn.Version < fsm.VersionRetention || until <= l.retention(key).Expired {
		return nil
	}
	return l.putRetention(key, record.Retention{Expired: until})
}

// LeaveBudget is for a rule that no longer has its budget. The totals stay with the budget, so for the
// rule's exports they are as good as purged.
func (l *Ledger) LeaveBudget(rule *policy.Rule) error {
	if rule.Keep == 0 && l.retention(rule.OwnScope).Removed == 0 { // it has never had totals
		return nil
	}
	return l.notePurged(record.PurgedScopeKey(rule.OwnScope), l.tx.Date())
}

// MoveDateBack prepares for an earlier date, given the keep of each scope that has one. Totals expire by
// cluster time, so by the new date they would go before their keep has passed. It remembers those that
// have expired, and returns the effects that extend the others.
func (l *Ledger) MoveDateBack(by int64, keeps map[string]int64) (extend []fsm.Effect, _ error) {
	if l.tx.Turn.Version < fsm.VersionRetention {
		return nil, nil
	}
	all := l.removedKeeps()
	maps.Copy(all, keeps)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		scope, keep := []byte(name), all[name]
		r := l.retention(scope)
		r.Expired = min(max(r.Expired, l.tx.Now-keep)+by, l.tx.Now) // periods to come must stay adjustable
		if err := l.putRetention(scope, r); err != nil {
			return nil, err
		}
		totals, ids := l.Extend(scope, keep+by)
		extend = append(extend, totals, ids)
	}
	return extend, nil
}

// removedKeeps returns the last keep of each scope that no longer has one.
func (l *Ledger) removedKeeps() map[string]int64 {
	keeps := map[string]int64{}
	note := func(key []byte) {
		if keep := l.retention(key).Removed; keep != 0 {
			keeps[string(key)] = keep
		}
	}
	for _, key := range l.tx.Written(record.SystemSpace) {
		note(key)
	}
	for cursor := uint64(0); ; {
		cursor = l.tx.Scan(record.SystemSpace, cursor, state.PageKeys, func(key []byte) {
			if bytes.Equal(key, policy.ScopeOf(key)) {
				note(key)
			}
		})
		if cursor == 0 {
			return keeps
		}
	}
}

// horizon has the latest dates on which a period can have ended whose total has gone. An adjustment must
// not create that total again, or it would replace the invoiced sum in an export.
type horizon struct {
	expired int64
	purged  int64
}

// horizonOf covers the scopes that the rules of a budget had before it, because an export names only the rule.
func (l *Ledger) horizonOf(q *Adjustment) horizon {
	scopes := [][]byte{q.Rule.Scope}
	for _, rule := range q.Sharing {
		scopes = append(scopes, rule.OwnScope)
	}
	h := horizon{expired: l.tx.Now - q.Rule.Keep, purged: math.MinInt64}
	for _, scope := range scopes {
		h.expired = max(h.expired, l.retention(scope).Expired)
		h.purged = max(h.purged, l.retention(record.PurgedScopeKey(scope)).Expired, l.retention(record.PurgedCallerKey(scope, q.Key)).Expired)
	}
	h.expired += l.tx.Offset
	return h
}

// expiredPeriods returns the billing periods of a key that have outlasted their totals; see keepPeriod.
func (l *Ledger) expiredPeriods(key []byte, limit *algo.Limit, h horizon) (periods []Total) {
	l.tx.Range(l.totalKey(key), func(subkey []byte, v txn.Value) {
		p, ok := record.DecodePeriod(subkey)
		if ok && p.Kind == record.OfLastPeriod && p.End <= h.expired && bytes.Equal(p.Limit, limit.Ident()) {
			t, err := record.DecodeTotal(v.Head)
			l.tx.Decoded(err)
			periods = append(periods, Total{Total: t})
		}
	})
	return periods
}

// checkNotGone refuses a new total for the date at, if it may stand in for one that has gone.
func (l *Ledger) checkNotGone(t *Total, limit *algo.Limit, at int64, h horizon) error {
	// A billing day can have changed, so any part of a new billing period may have been in another total.
	if limit.Cyclic() && !t.Stored() {
		at = t.Start
		forgotten := min(h.expired, l.tx.Date()-limit.Lingers()) // expiredPeriods has the later ones
		if t.End <= l.tx.Date() && at < forgotten {
			return goneError("expired under another billing day", forgotten)
		}
	}
	if at < h.purged {
		return goneError("been purged, or left in a former budget", h.purged)
	}
	return nil
}

func goneError(how string, until int64) error {
	return fmt.Errorf("the total of that day may have %s, as its period began before %s; nothing was changed. Correct the invoice in your billing system",
		how, state.DateOf(until).Format(time.RFC3339))
}
