package limiter

import "limitd/algo"

// recordKind describes the records whose subkey begins with one byte.
type recordKind struct {
	keyType int64 // index into typeNames
	used    func(ident []byte, s algo.State, now, offset int64) int64
}

// typeNames are the replies of TYPE. The indexes are sent between nodes: never renumber.
var typeNames = [...]string{"none", "limit"}

var limitKind = recordKind{keyType: 1, used: algo.Usage}

// kinds has a row for each kind of record that a key can hold. Kind 255 is taken by
// idempotency keys, which have namespaces of their own.
var kinds = [256]*recordKind{
	algo.Throttle: &limitKind,
	algo.GCRA:     &limitKind,
	algo.Token:    &limitKind,
	algo.Leaky:    &limitKind,
	algo.Fixed:    &limitKind,
	algo.Sliding:  &limitKind,
	algo.HeldKind: &limitKind,
	algo.Log:      &limitKind,
}

// kindOf returns the kind of a record. An unknown kind is shown as a limit with no usage.
func kindOf(ident []byte) *recordKind {
	if k := kinds[ident[0]]; k != nil {
		return k
	}
	return &limitKind
}

// TypeName is the reply of TYPE for the N of a [Type] call.
func TypeName(n int64) string {
	if n < 0 || n >= int64(len(typeNames)) {
		return "unknown"
	}
	return typeNames[n]
}
