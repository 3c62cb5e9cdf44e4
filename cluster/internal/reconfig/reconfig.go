// Package reconfig defines the requests that change a cluster's members, leader or generation, and their outcomes.
package reconfig

import (
	"errors"
	"fmt"
)

// ChangeOp is what a [Change] does.
type ChangeOp string

const (
	ChangeJoin     ChangeOp = "join"     // a node that waits with an empty log becomes a non-voter, and a voter once it is caught up
	ChangePromote  ChangeOp = "promote"  // a non-voter that is caught up gets its vote
	ChangeDemote   ChangeOp = "demote"   // a voter becomes a non-voter, and stays one
	ChangeRemove   ChangeOp = "remove"   // a member is removed; a leader hands over first
	ChangeLeave    ChangeOp = "leave"    // the node that is asked removes itself
	ChangeTransfer ChangeOp = "transfer" // the leadership goes to a voter
)

// Change is a change of the membership, as an operator asks for it on any node.
type Change struct {
	Op       ChangeOp `json:"op"`
	ID       string   `json:"id,omitempty"`        // node ID or Raft ID; Leave: empty; Transfer: empty is any voter that is caught up
	Peer     string   `json:"peer,omitempty"`      // Join only: the peer address at which the node waits
	NonVoter bool     `json:"non_voter,omitempty"` // Join only: it stays a non-voter until it is promoted
	Force    bool     `json:"force,omitempty"`     // Promote, Demote, Remove, Leave: though the quorum may be lost
}

// Restart is a node's request to be closed and opened again.
type Restart struct {
	Recover bool     `json:"recover,omitempty"` // call cluster.Recover in between
	Discard bool     `json:"discard,omitempty"` // the node will open empty
	Joins   []Change `json:"joins,omitempty"`   // to make afterwards, for members that may not join by themselves
}

// ErrNotNow is wrapped by the temporary errors of a change, as when no leader is known or another change is in
// progress. The same change may succeed later.
var ErrNotNow = errors.New("try again in a moment")

// Verdict is the outcome of a change. The numbers are part of the peer protocol.
type Verdict uint8

const (
	VerdictDone    Verdict = 0
	VerdictRefused Verdict = 1 // nothing was changed, and a retry would not help
	VerdictNotNow  Verdict = 2 // nothing was changed, but a retry may help once somebody has acted
	VerdictLater   Verdict = 3 // nothing was changed, but a retry should help within seconds
	VerdictInDoubt Verdict = 4 // it may have been made
)

// VerdictError is the error of a change, with its verdict.
type VerdictError struct {
	Verdict Verdict
	Err     error
}

func (e *VerdictError) Error() string { return e.Err.Error() }

func (e *VerdictError) Unwrap() []error {
	if e.Verdict == VerdictRefused {
		return []error{e.Err}
	}
	return []error{e.Err, ErrNotNow}
}

// Later returns an error whose cause should end within seconds, so the node retries the change.
func Later(reason string) error {
	return &VerdictError{VerdictLater, fmt.Errorf("%s: %w", reason, ErrNotNow)}
}

// NotNow returns an error whose cause lasts until somebody acts, so only the operator retries the change.
func NotNow(format string, args ...any) error {
	return &VerdictError{VerdictNotNow, fmt.Errorf(format, args...)}
}

// VerdictOf returns the verdict for the result of a change.
func VerdictOf(err error) Verdict {
	var v *VerdictError
	switch {
	case err == nil:
		return VerdictDone
	case errors.As(err, &v):
		return v.Verdict
	}
	return VerdictRefused
}
