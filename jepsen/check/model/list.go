package model

import (
	"bytes"
	"math/big"
	"slices"
)

// Listed is one record in the reply of RL.LIST, which shows all live records of a key.
type Listed struct {
	Kind Identity
	Used int64 // a bucket's debt, or a counter's units in use, rounded up
	Left int64 // the time to live
}

// Listed returns what RL.LIST shows of a state at now. It returns false if the state has expired,
// and so is not shown.
func (id Identity) Listed(s State, now int64) (Listed, bool) {
	l := Listed{Kind: id, Left: id.Left(s, now)}
	if id.isBucket() {
		l.Used = s.Debt(now)
	} else {
		used := id.scaledUsed(id.Meaning(s, now), now)
		used.Add(used, big.NewInt(id.scale()-1))
		l.Used = clamp(used.Quo(used, big.NewInt(id.scale())))
	}
	return l, l.Left > 0
}

// listRecords returns the answer to RL.LIST.
func listRecords(ns uint8, key string, now int64, v View) (all []Listed) {
	for _, kind := range listOrder(v.Kinds(ns, key)) {
		l, live := kind.Listed(v.State(Record{ns, key, kind}), now)
		if live {
			all = append(all, l)
		}
	}
	return all
}

// ListedOf reports whether list is a possible reply of RL.LIST at now, if each record was read
// separately, in any one of its states. kinds is as in [View]. In list, Left is rounded up to a
// number of the given unit.
func ListedOf(list []Listed, kinds []Identity, now, unit int64, states func(Identity) []State) bool {
	for _, kind := range listOrder(kinds) {
		shown := len(list) > 0 && list[0].Kind == kind
		explainsReply := func(s State) bool {
			want, live := kind.Listed(s, now)
			if !shown {
				return !live
			}
			want.Left = Ceil(want.Left, unit)
			return live && want == list[0]
		}
		if !slices.ContainsFunc(states(kind), explainsReply) {
			return false
		}
		if shown {
			list = list[1:]
		}
	}
	return len(list) == 0 // anything left is unknown or out of order
}

// listOrder returns the kinds and CL.THROTTLE's in the order of RL.LIST, which is that of their subkeys.
func listOrder(kinds []Identity) []Identity {
	all := append([]Identity{throttleIdentity}, kinds...)
	slices.SortFunc(all, func(a, b Identity) int { return bytes.Compare(a.subkey(), b.subkey()) })
	return all
}

// KindOf parses the algorithm and the period of a record in the reply of RL.LIST.
func KindOf(algorithm, period string) (Identity, error) {
	if algorithm == "throttle" && period == "" {
		return throttleIdentity, nil
	}
	l, err := ParseLimit(algorithm + ":1/" + period) // the count is no part of the identity
	return l.Identity, err
}
