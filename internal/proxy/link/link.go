// Package link is the protocol between limitd proxy and a node. It consists of commands on the
// client port, which FORMAT.md describes:
//
//	RL.LINK     asks for the node's role and identity, and lets sessions share the connection
//	RL.RUN      runs numbered batches, each of which brings its session
//
// Version 1 has a connection for each session. Version 2 still uses its last two commands for large batches.
//
//	RL.PROBE    asks for the node's role
//	RL.RESUME   restores a client's session on the connection
//	RL.BATCH    runs that client's commands as a numbered batch
//
// The proxy does not interpret commands or replies. With each reply, the node describes the session in
// bytes that only nodes read, and the proxy hands those to the next node.
package link

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/wire"
)

// MaxBatch is the most bytes of commands that the proxy puts into a batch, unless it has only one
// command. A client that has not logged in may send no longer argument.
const MaxBatch = wire.StrictArgBytes

// Flags tell a node how to treat a batch.
type Flags uint8

const (
	// Again says that an earlier copy of the batch may have taken effect.
	Again Flags = 1 << iota
	// Last says that the proxy will not try again, so the node must answer even without a leader.
	Last
	// Piped says that the client's pipeline has further commands before or after the batch.
	Piped
	// SayBusy asks for the errors of an outage as [AsBusy] gives them.
	SayBusy
	// StandIn says that the batch is for another shard, which has no leader. Its number is that of the shard.
	StandIn

	allFlags = Again | Last | Piped | SayBusy | StandIn
)

// AsBusy replaces the prefix of an error that cluster clients would retry for seconds.
func AsBusy(text string) string {
	_, rest, _ := strings.Cut(text, " ")
	return "BUSY " + rest
}

// Request is RL.BATCH slot number flags waited commands [left].
type Request struct {
	Slot     [16]byte
	Number   uint64 // 0 for a cluster that cannot number batches yet
	Flags    Flags
	Waited   time.Duration // for admission in earlier copies, or for a connection; in whole ms
	Commands []byte        // whole commands, in RESP
	Left     time.Duration // for which the proxy waits for the reply; 0: not said, as in version 1
}

// Timeout returns how long a node may take for the batch's calls, or 0 for no bound. The rest of Left is
// for the way there and back. A late answer to the last copy is lost to the client, so that keeps more.
func (q *Request) Timeout() time.Duration {
	margin := max(q.Left/16, 25*time.Millisecond)
	if q.Flags&Last != 0 {
		margin = 200 * time.Millisecond
	}
	return max(q.Left-margin, q.Left/2)
}

const batchName = "$8\r\nRL.BATCH\r\n"

// Append encodes the command.
func (q *Request) Append(dst []byte) []byte {
	var digits [20]byte
	arity := 6
	if q.Left > 0 {
		arity++
	}
	dst = append(redcon.AppendArray(dst, arity), batchName...)
	dst = redcon.AppendBulk(dst, q.Slot[:])
	dst = redcon.AppendBulk(dst, strconv.AppendUint(digits[:0], q.Number, 10))
	dst = redcon.AppendBulk(dst, strconv.AppendUint(digits[:0], uint64(q.Flags), 10))
	dst = appendMillis(dst, q.Waited)
	dst = redcon.AppendBulk(dst, q.Commands)
	if q.Left > 0 {
		dst = appendMillis(dst, q.Left)
	}
	return dst
}

func appendMillis(dst []byte, d time.Duration) []byte {
	var digits [20]byte
	return redcon.AppendBulk(dst, strconv.AppendInt(digits[:0], d.Milliseconds(), 10))
}

func parseMillis(arg []byte) (time.Duration, bool) {
	n, ok := wire.ParseInt(arg)
	return time.Duration(n) * time.Millisecond, ok && n >= 0 && n <= math.MaxUint32
}

// IsRequest reports whether a command has the name and the arity of RL.BATCH.
func IsRequest(args [][]byte) bool {
	return (len(args) == 6 || len(args) == 7) && wire.Is(args[0], "rl.batch")
}

var errRequest = errors.New("RL.BATCH takes a slot of 16 bytes, a number, flags from 0 to 31, the milliseconds waited, and commands")

// ParseRequest reads a command for which [IsRequest] holds. Commands aliases its argument.
func ParseRequest(args [][]byte) (q Request, err error) {
	number, isNumber := wire.ParseInt(args[2])
	flags, isFlags := wire.ParseInt(args[3])
	waited, isWaited := parseMillis(args[4])
	left, isLeft := time.Duration(0), true
	if len(args) > 6 {
		left, isLeft = parseMillis(args[6])
	}
	switch {
	case len(args[1]) != len(q.Slot), len(args[5]) == 0:
	case !isNumber, number < 0:
	case !isFlags, flags&^int64(allFlags) != 0:
	case !isWaited, !isLeft:
	default:
		return Request{Slot: [16]byte(args[1]), Number: uint64(number), Flags: Flags(flags), Waited: waited, Commands: args[5], Left: left}, nil
	}
	return q, errRequest
}

// Outcome is what has become of a batch.
type Outcome int

const (
	// Answered: the first commands have their replies.
	Answered Outcome = iota
	// Decided is Answered by the leader under the batch's number, so no other copy can take effect.
	Decided
	// Closing is Answered, and the node closes the connection, as after QUIT.
	Closing
	// Undecided: this copy had no effect, and must be sent again, with the state from before it.
	Undecided
	// InDoubt is Undecided, but some copy may have taken effect.
	InDoubt
	// Relay: nothing was run, because the first command ties the connection to this node.
	Relay
	// Renumber: no copy has had or will have an effect, and the batch must be sent under the next number.
	Renumber
	// WouldWait: nothing was run, because the batch might keep a shared connection for long.
	WouldWait
	// Refused: nothing was run, because the node cannot restore the session. Replies has the error's text.
	Refused

	outcomes
)

// Returned takes the place of the replies of an Undecided or InDoubt batch, if the node has waited for a leader
// and now knows one.
const Returned = "RETURNED"

// Waiting precedes the reply to a batch that may take long by its nature, such as a call with WAIT.
const Waiting = "+WAITING\r\n"

// Reply is the reply to RL.BATCH, or to one part of RL.RUN. The fields after Outcome count only if
// that is Answered, Decided or Closing.
type Reply struct {
	Outcome Outcome
	Taken   int // bytes of the commands that were run

	Login      []byte // the command that repeats the client's login; empty: none; nil: unchanged
	Session    []byte // for RL.RESUME; empty if there is nothing to restore
	KeepsQueue bool   // Queue continues that of the previous reply
	Queue      []byte // for RL.RESUME: the commands of an open transaction

	Replies []byte // for the client
}

// AppendHead encodes the reply up to the first byte of Replies, which the caller adds, followed by CRLF.
func (r *Reply) AppendHead(dst []byte) []byte {
	dst = append(dst, "*7\r\n"...)
	dst = wire.AppendInt(dst, int64(r.Outcome))
	dst = wire.AppendInt(dst, int64(r.Taken))
	if r.Login == nil {
		dst = redcon.AppendNull(dst)
	} else {
		dst = redcon.AppendBulk(dst, r.Login)
	}
	dst = redcon.AppendBulk(dst, r.Session)
	dst = appendBool(dst, r.KeepsQueue)
	dst = redcon.AppendBulk(dst, r.Queue)
	dst = strconv.AppendInt(append(dst, '$'), int64(len(r.Replies)), 10)
	return append(dst, "\r\n"...)
}

// AppendResume encodes RL.RESUME session queue.
func AppendResume(dst, session, queue []byte) []byte {
	dst = append(dst, "*3\r\n$9\r\nRL.RESUME\r\n"...)
	return redcon.AppendBulk(redcon.AppendBulk(dst, session), queue)
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, ":1\r\n"...)
	}
	return append(dst, ":0\r\n"...)
}
