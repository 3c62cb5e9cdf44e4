// Package record defines what the engine stores: the namespaces and subkeys, and one type for each
// record, with an Append method and a Decode function.
//
// The package is pure. Byte slices in a decoded record alias its input. Times are in ns: a date is
// cluster time plus the calendar offset, and any other time is cluster time. ../../FORMAT.md describes
// the layouts, and testdata has the bytes that each feature level writes.
//
// A record is found by its namespace, key and subkey. The subkey of a limit's record encodes the
// algorithm and the period. Namespaces 0 to 15 hold the clients' keys, and 16 to 31 their
// idempotency keys. Holds and policies use higher ones. Bans, credits, totals and events are in
// namespaces that FLUSHALL keeps.
package record

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"

	"limitd/fsm"
	"limitd/internal/policy"
)

// Forever is the expiry of a record that does not expire.
const Forever = math.MaxInt64

// Namespaces that clients cannot select. Theirs are 0 to 15.
const (
	IDSpace       = 16  // added to a call's namespace for what is stored under its ID
	HoldSpace     = 32  // added to a namespace for the holds on its limits
	PolicySpace   = 48  // counters of policy rules
	EventSpace    = 250 // FLUSHALL keeps this one and the following
	TotalSpace    = 251
	CreditSpace   = 252
	BanSpace      = 253
	OverrideSpace = 254
	SystemSpace   = 255 // policy documents, scripts, signals, adapted limits, receipts, batch slots, and under the subkey 238 the cluster's voters
)

// Subkeys of the records that belong to no limit. They must not be modified.
var (
	PageSubkey    = []byte{240} // HoldSpace: Spans
	BlockSubkey   = []byte{241} // PolicySpace: Penalty
	GapSubkey     = []byte{242} // PolicySpace: Penalty
	RatioSubkey   = []byte{243} // PolicySpace: Outcomes
	ProfileSubkey = []byte{250} // PolicySpace: Profile
	ExcessSubkey  = []byte{251} // PolicySpace: Excess

	HeadSubkey            = []byte{244} // SystemSpace: DocumentHead
	LevelSubkey           = []byte{246} // SystemSpace: Level
	LoadedScriptSubkey    = []byte{247} // SystemSpace: a script's source, or under the empty key their names
	EvaluatedScriptSubkey = []byte{248} // likewise
	LibrarySubkey         = []byte{233} // SystemSpace: Library, or under the empty key Libraries
	FunctionSubkey        = []byte{234} // SystemSpace: Callable
	ReceiptSubkey         = []byte{249} // SystemSpace: Receipt
	ReportedSubkey        = []byte{250} // SystemSpace: Reported
	RetentionSubkey       = []byte{232} // SystemSpace: Retention, under the scope of a rule or budget, or a key of purges
	BackupSubkey          = []byte{237} // SystemSpace: Backup, under the empty key

	// LastingProfileSubkey is that of a Profile in TotalSpace. It ends in the varint 0, so that
	// fsm.OpExtend can postpone its expiry to a given time.
	LastingProfileSubkey = []byte{250, 0}

	EventSubkey   = []byte{1} // EventSpace: Event, or under the empty key Feed
	CursorSubkey  = []byte{2} // EventSpace: the cursor of the webhook that the key names
	PurgesSubkey  = []byte{3} // EventSpace: Purges, under the empty key
	GrantIDSubkey = []byte{2} // CreditSpace: UsedID
	ShapesSubkey  = []byte{2} // BanSpace: BanShapes

	SwitchesSubkey = []byte{236} // SystemSpace: switches.Records, under the empty key
	ShardSubkey    = []byte{235} // SystemSpace: shards.State, under ShardKey

	SignalSubkey = []byte{fsm.CountedIdent, 3} // SystemSpace: Signal; the table counts them
)

// ShardKey is the key of the shard map.
var ShardKey = []byte("shard")

// DocumentKey is the key of all versions of the policy document.
var DocumentKey = []byte("policy")

// VersionSubkey names the description of a version of the document, which is JSON.
func VersionSubkey(version int64) []byte { return binary.AppendVarint([]byte{244}, version) }

// TextSubkey names the text of a version of the document.
func TextSubkey(version int64) []byte { return binary.AppendVarint([]byte{245}, version) }

// IDSubkey names an owner's [Charge] or [Check]. The table counts them.
func IDSubkey(owner uint64) []byte {
	subkey := append(make([]byte, 0, 9), fsm.CountedIdent)
	if owner == 0 {
		return subkey
	}
	return binary.LittleEndian.AppendUint64(subkey, owner)
}

// OwnerOfID is the inverse of IDSubkey.
func OwnerOfID(subkey []byte) uint64 {
	if len(subkey) != 9 {
		return 0
	}
	return binary.LittleEndian.Uint64(subkey[1:])
}

// HoldSubkey names an owner's [Hold]. The table counts them.
func HoldSubkey(owner uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, 10), fsm.CountedIdent, 1), owner)
}

// CheckOfHoldSubkey names the refundable [Check] of a hold that has no ID. It has the hold's key.
func CheckOfHoldSubkey(owner uint64) []byte {
	return binary.LittleEndian.AppendUint64([]byte{239}, owner)
}

// OwnerOfHold is the inverse of HoldSubkey. It reports false for any other subkey.
func OwnerOfHold(subkey []byte) (uint64, bool) {
	if len(subkey) != 10 || subkey[0] != fsm.CountedIdent || subkey[1] != 1 {
		return 0, false
	}
	return binary.LittleEndian.Uint64(subkey[2:]), true
}

// PageKey is the key of the page of [Spans] that ends at a time.
func PageKey(epoch uint64, until int64) []byte {
	le := binary.LittleEndian
	return le.AppendUint64(le.AppendUint64(make([]byte, 0, 16), epoch), uint64(until))
}

// OverrideSubkey names an [Override]. The table counts those of each rule.
func OverrideSubkey(scopeHash uint64) []byte {
	return binary.LittleEndian.AppendUint64(append(make([]byte, 0, 10), fsm.CountedIdent, 2), scopeHash)
}

// EventKey is the key of a slot in the ring of a class.
func EventKey(class int, slot uint16) []byte {
	return binary.BigEndian.AppendUint16([]byte{byte(class)}, slot)
}

// GrantSubkey names a [Grant].
func GrantSubkey(id string) []byte { return append([]byte{1}, id...) }

// IDOfGrant is the inverse of GrantSubkey.
func IDOfGrant(subkey []byte) string { return string(subkey[1:]) }

// UsedIDKey is the key of a [UsedID]. All keys of a rule share their IDs. No rule's key begins like it.
func UsedIDKey(key []byte, id string) []byte {
	return slices.Concat([]byte{0xff}, policy.ScopeOf(key), []byte(id))
}

// PurgedScopeKey is the key of the [Retention] that the purges of all callers leave in a scope.
func PurgedScopeKey(scope []byte) []byte { return slices.Concat(scope, []byte{0}) }

// PurgedCallerKey is PurgedScopeKey for the purges of the caller with a counter's key. It has only 16 bits
// of a hash, so that it does not name an erased caller, and a scope has a bounded number of them.
func PurgedCallerKey(scope, key []byte) []byte {
	sum := sha256.Sum256(key[len(policy.ScopeOf(key)):])
	return append(PurgedScopeKey(scope), sum[:2]...)
}

// PeriodKind says what a [Total] is stored for. It is the first byte of the subkey.
type PeriodKind byte

const (
	// OfTotal marks a total that is listed.
	OfTotal PeriodKind = 1
	// OfLastPeriod marks an empty copy that outlives a billing period's total, so that the next
	// period cannot overlap it.
	OfLastPeriod PeriodKind = 2
	// OfAdjustment marks the [UsedID] of an adjustment instead. It has no limit, and is kept like a
	// total that ends on that date.
	OfAdjustment PeriodKind = 3
)

// Period is the subkey of a [Total].
type Period struct {
	Kind  PeriodKind
	End   int64  // a date
	Limit []byte // the limit's subkey
}

// Append appends the subkey.
func (p Period) Append(dst []byte) []byte {
	return append(binary.AppendVarint(append(dst, byte(p.Kind)), p.End), p.Limit...)
}

// DecodePeriod reports false for the other subkeys of TotalSpace.
func DecodePeriod(subkey []byte) (Period, bool) {
	in := reader{b: subkey}
	p := Period{Kind: PeriodKind(in.byte()), End: in.varint(), Limit: in.rest()}
	return p, !in.bad && (p.Kind == OfTotal || p.Kind == OfLastPeriod)
}
