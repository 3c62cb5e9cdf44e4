package request

import "slices"

// Names of the commands on callers.
const (
	NameOverride      = "policy.override"
	NameNotedOverride = "policy.override.noted"
	NameReset         = "policy.reset"
	NameNotedReset    = "policy.reset.noted"
	NameBan           = "ban.add"
	NameUnban         = "ban.del"
	NameAddCredit     = "credit.add"
	NameRevokeCredit  = "credit.revoke"
	NameListCredits   = "credit.list"
	NameCancelOfRule  = "hold.cancel.rule"
	NameCancelOfKey   = "hold.cancel.key"
	NameRefund        = "check.refund"
	NameAdjust        = "policy.adjust"
	NamePurge         = "policy.purge"
)

// Caller names one key of a rule.
type Caller struct {
	Policy, Rule string
	Attrs        Attrs
}

// around returns the layout of a command on a caller, whose own fields come before the attributes.
func (who *Caller) around(fields ...any) []any {
	return slices.Concat([]any{&who.Policy, &who.Rule}, fields, []any{&who.Attrs})
}

const (
	// LimitSeparator joins the limits of an override. No limit contains it.
	LimitSeparator = ";"
	// Unlimited in place of an override's limits lifts the rule's limits.
	Unlimited = "unlimited"
)

// Override replaces a rule's limits for a caller, and replies with an [OverrideReply]. Without
// TTL and Limits it deletes the override, and replies with the number deleted.
type Override struct {
	Caller
	TTL    string
	Limits string // joined by LimitSeparator

	// Noted selects the form of feature level 4. It has a note, accepts Unlimited and an empty
	// TTL for no expiry, and has more warnings in its reply.
	Noted bool
	Note  string
}

func (q *Override) layout() (string, []any) {
	if q.Noted {
		return NameNotedOverride, q.around(&q.TTL, &q.Limits, &q.Note)
	}
	return NameOverride, q.around(&q.TTL, &q.Limits)
}

// Reset clears a caller's counters and blocks. An empty Rule stands for all rules that count the
// caller alone. The reply is the number of rules that had state.
type Reset struct {
	Caller
	Noted bool // selects the form of feature level 4, which has a note
	Note  string
}

func (q *Reset) layout() (string, []any) {
	if q.Noted {
		return NameNotedReset, q.around(&q.Note)
	}
	return NameReset, q.around()
}

// Ban denies every check that carries a value. The reply is a JSON object.
type Ban struct {
	Policy string // or policy.AllPolicies
	TTL    string // "": no expiry
	Note   string
	Attrs  Attrs // exactly one
}

func (q *Ban) layout() (string, []any) { return NameBan, []any{&q.Policy, &q.TTL, &q.Note, &q.Attrs} }

// Unban removes the bans of a value. The reply is their number.
type Unban struct {
	Policy string // or policy.AllPolicies
	Note   string
	Attrs  Attrs // exactly one
}

func (q *Unban) layout() (string, []any) { return NameUnban, []any{&q.Policy, &q.Note, &q.Attrs} }

// AddCredit grants units to a caller. The reply is a JSON object.
type AddCredit struct {
	Caller
	Units int64
	TTL   string // "": no expiry
	ID    string // "": the leader chooses one
	Note  string
}

func (q *AddCredit) layout() (string, []any) {
	return NameAddCredit, q.around(&q.Units, &q.TTL, &q.ID, &q.Note)
}

// RevokeCredit takes back what is left of a grant. The reply is those units.
type RevokeCredit struct {
	Caller
	ID, Note string
}

func (q *RevokeCredit) layout() (string, []any) { return NameRevokeCredit, q.around(&q.ID, &q.Note) }

// ListCredits reads a caller's grants. The reply is a JSON array.
type ListCredits struct{ Caller }

func (q *ListCredits) layout() (string, []any) { return NameListCredits, q.around() }

// CancelOfRule cancels a hold of any user on a caller's key. The reply is 1 if it was live.
type CancelOfRule struct {
	Caller
	ID   string // from the list of the key's holds
	Note string
}

func (q *CancelOfRule) layout() (string, []any) { return NameCancelOfRule, q.around(&q.ID, &q.Note) }

// CancelOfKey is CancelOfRule for a plain key.
type CancelOfKey struct {
	Key      []byte
	ID, Note string
}

func (q *CancelOfKey) layout() (string, []any) { return NameCancelOfKey, []any{&q.Key, &q.ID, &q.Note} }

// Refund undoes a check, which it names by its digest, and by its ID or its hold. The reply is a map.
type Refund struct {
	Policy           string
	Digest, ID, Hold []byte
}

func (q *Refund) layout() (string, []any) {
	return NameRefund, []any{&q.Policy, &q.Digest, &q.ID, &q.Hold}
}

// Adjust adds units, which may be negative, to a caller's totals. The reply is a JSON object.
type Adjust struct {
	Caller
	Units int64
	ID    string
	Day   string // in the period, such as 2027-01-31; "": today
	Note  string
}

func (q *Adjust) layout() (string, []any) {
	return NameAdjust, q.around(&q.Units, &q.ID, &q.Day, &q.Note)
}

// Purge is one step of removing what is stored about callers. Policy may be policy.BudgetPrefix
// and the name of a budget. Rule and Attrs may be empty. The reply is a JSON object.
type Purge struct {
	Caller
	Before string // a day: only the totals that had ended by then; "": everything
	Cursor uint64
	Remove bool // false: only count
	Note   string
}

func (q *Purge) layout() (string, []any) {
	return NamePurge, q.around(&q.Before, &q.Cursor, &q.Remove, &q.Note)
}
