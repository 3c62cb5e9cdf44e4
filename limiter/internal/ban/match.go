package ban

import (
	"net/netip"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// Match reports whether a ban denies a check of a policy with some attributes. If so, it sets
// denial to the result of the longest one. Otherwise it sets only its Reason, to policy.OK.
// printed says that the values may have been copied from a listing, which is never so in a check.
func (l *List) Match(denial *call.Result, p *policy.Policy, attrs []policy.Attr, printed bool) bool {
	denial.Reason = policy.OK
	if !l.Any() {
		return false
	}
	shapes := l.shapes().Shapes
	for i := range attrs {
		a := &attrs[i]
		var parsed netip.Addr // so that several shapes parse an address once
		for j := range shapes {
			if string(a.BanName()) != shapes[j].Name || len(a.Value) == 0 {
				continue
			}
			key, addr, ok := shapes[j].AppendKey(l.key[:0], p, a.Value, &parsed, printed)
			l.key = key
			if ok {
				l.matchKey(denial, p, key, addr)
			}
		}
	}
	return denial.Reason == policy.Banned
}

// matchKey merges the bans under one key into denial. addr is valid if the value is an address.
func (l *List) matchKey(denial *call.Result, p *policy.Policy, key []byte, addr netip.Addr) {
	system := l.tx.System()
	system.Range(system.Key(record.BanSpace, key), func(subkey []byte, v txn.Value) {
		scope, err := record.DecodeBanScope(subkey)
		l.tx.Decoded(err)
		if string(scope.Policy) != p.Name && string(scope.Policy) != policy.AllPolicies {
			return
		}
		if addr.IsValid() && !scope.Range.Contains(addr) {
			return
		}
		stored, err := record.DecodeBan(v.Head)
		l.tx.Decoded(err)
		x := call.Result{Reason: policy.Banned, Key: policy.BanKey(string(stored.Text))}
		if v.Expiry == record.Forever {
			x.RetryAfter = algo.Never
		} else {
			x.RetryAfter = v.Expiry - l.tx.Now
			x.ResetAfter = x.RetryAfter
		}
		call.Merge(denial, &x)
	})
}
