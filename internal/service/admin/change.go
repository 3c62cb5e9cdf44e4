package admin

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"unicode"
)

// ChangeOp is what a [Change] does: the subcommand of RL.CLUSTER.
type ChangeOp string

const (
	ChangeJoin     ChangeOp = "join"     // a node that waits becomes a member
	ChangePromote  ChangeOp = "promote"  // a non-voter gets its vote
	ChangeDemote   ChangeOp = "demote"   // a voter becomes a non-voter
	ChangeRemove   ChangeOp = "remove"   // a member is none any more
	ChangeLeave    ChangeOp = "leave"    // the node asked removes itself
	ChangeTransfer ChangeOp = "transfer" // a voter becomes the leader
)

// Change is a change of the membership or of the leadership.
type Change struct {
	Op       ChangeOp
	ID       string // node id or raft id; leave: empty; transfer: empty is any voter that is caught up
	Peer     string // join: the peer address at which the node waits
	NonVoter bool   // join: it stays a non-voter until it is promoted
	Force    bool   // promote, demote, remove, leave: though the quorum may be lost
}

// ErrNotNow is wrapped by an error of [Admin.Change] that passes: nothing was changed, and
// the same change may succeed later. Clients are told -TRYAGAIN.
var ErrNotNow = errors.New("not now")

// String is the change in words, as errors begin.
func (ch Change) String() string {
	if ch.ID == "" {
		return string(ch.Op)
	}
	return string(ch.Op) + " " + printable(ch.ID)
}

// Check validates the arguments of a change.
func (ch Change) Check() error {
	switch {
	case ch.ID == "" && ch.Op != ChangeLeave && ch.Op != ChangeTransfer:
		return errors.New("id: must not be empty")
	case ch.Op == ChangeJoin && !isHostPort(ch.Peer):
		return errors.New("peer-address: '" + printable(ch.Peer) + "' is not host:port")
	}
	return nil
}

// printable shortens a client's text and blanks its control characters.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, s[:min(len(s), 128)])
}

func isHostPort(s string) bool {
	host, port, err := net.SplitHostPort(s)
	n, badPort := strconv.ParseUint(port, 10, 16)
	return err == nil && host != "" && badPort == nil && n > 0
}
