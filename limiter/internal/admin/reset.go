package admin

import (
	"bytes"
	"cmp"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/record"
)

// Reset clears a caller's counters and blocks. Live holds stay, because their work is still running.
func (a *Admin) Reset(q *request.Reset) (call.Reply, error) {
	p, attrs, err := a.findPolicy(q.Policy, q.Attrs)
	if err != nil {
		return call.Reply{}, err
	}
	rules, err := rulesToReset(p, q.Rule, attrs)
	if err = cmp.Or(err, request.CheckNote(q.Note)); err != nil {
		return call.Reply{}, err
	}
	hadState := 0
	for _, r := range rules {
		key, err := p.KeyOf(r, attrs)
		if err != nil {
			return call.Reply{}, err
		}
		cleared, err := a.resetKey(r, key, q.Note)
		if err != nil {
			return call.Reply{}, err
		}
		if cleared {
			hadState++
		}
	}
	return data.Int(hadState), nil
}

func rulesToReset(p *policy.Policy, name string, attrs []policy.Attr) ([]*policy.Rule, error) {
	if name == "" {
		return p.CallerRules(attrs)
	}
	r, err := p.Rule(name)
	return []*policy.Rule{r}, err
}

// resetKey reports whether the key had anything to clear. A rule that is not enforced leaves the
// counters of its budget alone.
func (a *Admin) resetKey(r *policy.Rule, key []byte, note string) (bool, error) {
	cleared, err := a.clearCounters(r.OwnKey(key))
	if err == nil && r.Mode == policy.Enforce {
		var shared int
		shared, err = a.clearCounters(key)
		cleared += shared
	}
	if err != nil || cleared == 0 {
		return false, err
	}
	who := caller{rule: r, key: key}
	return true, a.announce(who.event(event.Reset, note))
}

// clearCounters removes a key's records except its held units, profile and excess, and returns their number.
func (a *Admin) clearCounters(key []byte) (int, error) {
	k := a.tx.Key(record.PolicySpace, key)
	var subkeys [][]byte
	a.tx.Range(k, func(subkey []byte, _ txn.Value) {
		if subkey[0] != algo.HeldKind && subkey[0] != record.ProfileSubkey[0] && subkey[0] != record.ExcessSubkey[0] {
			subkeys = append(subkeys, bytes.Clone(subkey))
		}
	})
	for _, subkey := range subkeys {
		if err := a.tx.Remove(k, subkey); err != nil {
			return 0, err
		}
	}
	return len(subkeys), nil
}
