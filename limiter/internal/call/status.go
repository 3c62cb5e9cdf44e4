package call

import (
	"errors"
	"fmt"
	"strings"

	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/counter"
	"limitd/limiter/internal/state"
)

// Status is how a call ended.
type Status uint8

const (
	OK           Status = iota // answered
	TryAgain                   // not decided, or its entry was rejected: certainly not charged
	InDoubt                    // proposed and not confirmed: perhaps charged
	ClusterDown                // no leader: certainly not charged
	Busy                       // the leader's queue is full: not charged
	OOM                        // memory or disk floor reached: not charged
	Loading                    // state is being loaded: not charged
	LogFull                    // a sliding log has as many entries as it may: not charged
	IDTaken                    // the ID was used for another call: not charged
	IDUnknown                  // nothing is known of the ID that a refund names: nothing was refunded
	IDsFull                    // no more IDs can be remembered: not charged
	Upgrading                  // not all nodes read what this would write yet: not charged
	KeyFull                    // the key has as many records as it may: not charged
	TooLarge                   // the call reads or changes too much for one round: not charged
	Unsupported                // the leader cannot decode the call: not charged
	NeedsUpgrade               // some member runs a release without this feature: not charged
	Invalid                    // an argument does not fit the policy or hold, see Call.Detail: nothing was changed
	NoPolicy                   // there is no such policy or version: not charged
	Conflict                   // the policy document or a watched key has changed: nothing was changed
	HoldTaken                  // the hold's name is that of another or an ended hold: nothing was reserved
	HoldUnknown                // there is no hold to commit: not charged
	HoldsFull                  // the limit or the user has as many holds as it may: nothing was reserved
	WrongType                  // the key holds data: not charged
	Forbidden                  // the user may no longer use the keys or the policy of the hold: it is unchanged

	Statuses // how many there are
)

// IDTakenText begins the error of [IDTaken]. It continues with what a repeat must keep.
const IDTakenText = "ERR ID was used for another call within limits.id_ttl; not charged. Give each call its own ID, and repeat a call with the same "

var statusText = [Statuses]string{
	OK:           "OK",
	TryAgain:     "TRYAGAIN not decided in time or leadership changed; certainly not charged, retry",
	InDoubt:      "INDOUBT proposed but not confirmed in time; perhaps charged, do not retry blindly",
	ClusterDown:  "CLUSTERDOWN no leader is known or reachable; certainly not charged, retry shortly",
	Busy:         "BUSY the leader's queue is full (limits.max_queue_requests, limits.max_queue_bytes) or too slow; not charged, retry later",
	OOM:          "OOM the leader is at limits.max_memory, or less than limits.min_free_disk is free on its disk or on the disks of too many voters; not charged, retry when there is room",
	LogFull:      "ERR the log of a key has limits.max_log_entries entries; not charged. Use a larger cost for several calls at once, use sliding: instead of log:, or raise the setting",
	IDTaken:      IDTakenText + "key, limit and COST",
	IDUnknown:    "ERR ID is not that of a charge of this key and limit within limits.id_ttl; nothing was refunded",
	IDsFull:      "OOM limits.max_ids is reached for this user; not charged, retry when the oldest expire (limits.id_ttl), or without an ID",
	Upgrading:    "ERR a log of more than 4096 entries can be refunded only when all members support it; nothing was refunded. Start or upgrade the other members, then retry",
	KeyFull:      "ERR the key has reached limits.max_records_per_key (one record for each algorithm and period); not charged. Use fewer periods, reset the key, or raise the setting",
	TooLarge:     "ERR the command or transaction reads or changes too many records at once; nothing was changed. Split it into smaller ones",
	Unsupported:  "ERR the leader does not know this operation, limit or time zone; not charged. Run the same limitd release on all members",
	NeedsUpgrade: "ERR this feature is not available until the upgrade of all members is complete; not charged. See limitd cluster nodes",
	Invalid:      "ERR invalid argument; nothing was changed",
	NoPolicy:     "ERR unknown policy; not charged",
	Conflict:     "ERR the policy version is not the expected one; nothing was changed",
	HoldTaken:    "ERR hold name is in use by a different call, or by a hold that ended within limits.id_ttl; nothing was reserved. Give each attempt its own name",
	HoldUnknown:  "ERR unknown hold: this user never reserved it, or it ended more than limits.id_ttl ago; this commit is not charged",
	HoldsFull:    "OOM the limit already has 100000 live holds; nothing was reserved. Settle holds, or give them a shorter ttl",
	WrongType:    data.WrongType,
	Forbidden:    "NOPERM this user has no permissions to access the keys or the policy of the hold; it can only be cancelled",
	Loading:      "LOADING this node is loading its state; not charged, retry shortly",
}

// Code is the error's prefix in lower case, such as "tryagain". For OK it is "ok".
func (s Status) Code() string {
	code, _, _ := strings.Cut(s.Error(), " ")
	return strings.ToLower(code)
}

// Error returns the error that the client gets: a prefix such as TRYAGAIN, and the reason.
func (s Status) Error() string {
	if s < Statuses {
		return statusText[s]
	}
	return "ERR unknown status"
}

// Undecided reports whether a status says that a valid call failed because the cluster was unavailable or full.
func Undecided(s Status) bool {
	switch s {
	case TryAgain, InDoubt, ClusterDown, Busy, Loading, OOM, IDsFull, HoldsFull:
		return true
	}
	return false
}

// Error is an error with a status, and a more specific text than the status has.
type Error struct {
	Status Status
	Text   string // with its prefix
}

func (e *Error) Error() string { return e.Text }

// Errorf returns an [Error]. The format begins with the prefix.
func Errorf(s Status, format string, args ...any) error {
	return &Error{Status: s, Text: fmt.Sprintf(format, args...)}
}

// SetError sets the status of a call from the result of deciding it. nil means OK.
func SetError(c *Call, err error) {
	if err == nil {
		c.Status = OK
		c.Detail = ""
		return
	}
	c.Status, c.Detail = describe(err)
}

// Fail gives a call the status s, without a more specific text.
func Fail(c *Call, s Status) {
	c.Status = s
	c.Detail = ""
}

// FailAll is [Fail] for each of the calls.
func FailAll(calls []Call, s Status) {
	for i := range calls {
		Fail(&calls[i], s)
	}
}

// StatusOf returns the status for an error that is not nil.
func StatusOf(err error) Status {
	status, _ := describe(err)
	return status
}

// describe returns the status and the detail for an error. An error that it does not know is
// about the call's arguments.
func describe(err error) (Status, string) {
	switch err := err.(type) {
	case Status:
		return err, ""
	case *Error:
		return err.Status, err.Text
	case state.NoRoom:
		return OOM, err.Error()
	case state.Unreadable:
		return Unsupported, "ERR " + err.Error() + "; nothing was changed. Run the same limitd release on all members"
	}
	for _, known := range errorStatuses {
		if errors.Is(err, known.err) {
			return known.status, ""
		}
	}
	return Invalid, "ERR " + err.Error()
}

var errorStatuses = []struct {
	err    error
	status Status
}{
	{txn.ErrTooLarge, TooLarge},
	{txn.ErrRange, TryAgain}, // the table changed under the round: this node no longer leads
	{txn.ErrReadOnly, TryAgain},
	{state.ErrKeyFull, KeyFull},
	{state.ErrWrongType, WrongType},
	{counter.ErrLogFull, LogFull},
	{counter.ErrUpgrading, Upgrading},
	{counter.ErrHoldsFull, HoldsFull},
}
