package engine

import (
	"cmp"
	"sync"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// MaxParts is the most limits of one TakeAll.
const MaxParts = 32

// NoKey is TTL's N for a key that holds no state.
const NoKey = -2

// Namespaces is the number of namespaces (SELECT 0 to 15).
const Namespaces = 16

// Call is one request and its answer. Key, More and Limit must stay valid until
// Do returns.
type Call struct {
	Op          Op
	NS          uint8
	CountRefund bool // Take with a negative Cost: N = the units that were refunded
	Force       bool // Take, TakeAll: record the cost even past the limit
	Async       bool // it may be answered before its entry commits, unless its policy says otherwise
	NewID       bool // the caller promises that ID has never been sent, so any node may deny the call
	Key         []byte
	More        [][]byte // further keys of Reset and Exists
	Limit       algo.Limit
	Cost        int64
	Peek        bool   // Take, TakeAll: say whether Cost would pass, and charge nothing
	Parts       []Part // of TakeAll, at most MaxParts of different records; the answer of List
	Traced      bool   // Take, TakeAll: Origin is asked for
	ID          []byte // Take, TakeAll: what is charged under it is charged once, see idempotency.go; empty: none
	Tag         uint64 // by which traces name the call; 0: none
	Owner       Owner  // of ID and Body.Hold
	Body        *Body  // of Exec, Command, Settle, Check, Lease and Drain; optional for Take and TakeAll

	Status   Status       // OK, or why there is no answer
	Detail   string       // a more specific text for Status; see ErrorText
	Verdict  algo.Verdict // of Take; of TakeAll Allowed, and the longest RetryAfter
	At       int64        // Take, TakeAll: cluster time of the decision, ns
	Origin   *Origin      // if Traced
	Repeated bool         // the answer is that of an earlier call with this ID
	N        int64        // of the other ops; of TakeAll which part denied with that wait, -1: none

	hash    uint64 // of Key, by the table of its Batch
	idHash  uint64 // of ID
	changes bool   // its answer depends on an entry of its own being committed
	timing  Timing
	cause   Cause  // of a check that a non-voter forwards
	report  uint64 // of one that it has admitted; see ReportOf

	deniedLocally bool   // from this node's state; cleared when it is counted
	undecodable   bool   // another node forwarded it, and this one does not understand it
	paid          uint32 // for traces: the parts that a retry did not charge again
}

func (c *Call) fail(s Status, text string) { c.Status, c.Detail = s, text }

// ErrorText is the error of a failed call as it goes to the client, with its prefix.
func (c *Call) ErrorText() string {
	if c.Detail != "" {
		return c.Detail
	}
	return c.Status.Error()
}

func (c *Call) key() txn.Key { return txn.Key{Hash: c.hash, NS: c.NS, Name: c.Key} }

func (c *Call) idKey() txn.Key { return txn.Key{Hash: c.idHash, NS: c.NS + record.IDSpace, Name: c.ID} }

// MayHaveChanged reports whether an answered call changed state or is in doubt, so that
// sending it again could apply it twice.
func (c *Call) MayHaveChanged() bool {
	switch {
	case c.Status != OK:
		return c.Status == InDoubt
	case c.Op == Exec:
		return c.anySub((*Call).MayHaveChanged)
	case c.Decides() && !c.Verdict.Allowed:
		return c.Op == Check && c.Body.Check.Recorded
	}
	return !c.ReadOnly()
}

// The functions below are not methods, which would become public through limiter's alias of Call.

// Changes reports whether the answer of a call depends on an entry of its own being committed.
func Changes(c *Call) bool { return c.changes }

// SubCalls returns the calls of an Exec, and none for other operations.
func SubCalls(c *Call) []Call { return c.sub() }

// TakeLocalDenial reports, once, that the call's denial came from this node's own state.
func TakeLocalDenial(c *Call) (local bool) {
	local, c.deniedLocally = c.deniedLocally, false
	return local
}

// Part is one limit of a TakeAll and its answer, or one record of a List.
type Part struct {
	Key     []byte
	Limit   algo.Limit
	Cost    int64
	Verdict algo.Verdict

	Ident []byte // List: of the record; ResetAfter is the time until it means nothing
	N     int64  // List: what is used, see algo.Used

	hash uint64
}

func (p *Part) key(ns uint8) txn.Key { return txn.Key{Hash: p.hash, NS: ns, Name: p.Key} }

// size is what the call costs in the queue, in bytes.
func (c *Call) size() int64 {
	n := int64(len(c.Key)) + 64
	if len(c.ID) > 0 {
		n += int64(len(c.ID)) + 64 + 48*int64(max(1, len(c.Parts)))
	}
	for _, k := range c.More {
		n += int64(len(k)) + 24
	}
	for i := range c.Parts {
		n += int64(len(c.Parts[i].Key)) + 128
	}
	if c.Body != nil && c.Body.Check != nil {
		n += 512*int64(len(c.Body.Check.Items)) + c.Body.Check.size()
	}
	if c.Body != nil {
		n += int64(len(c.Body.Hold.Name))
		for i := range c.Body.Calls {
			n += c.Body.Calls[i].size()
		}
		for _, arg := range c.Body.Args {
			n += int64(len(arg)) + 24
		}
	}
	return n
}

// place hashes the keys by the table.
func (c *Call) place(t *fsm.Table) {
	c.hash = t.Hash(c.NS, c.Key)
	if len(c.ID) > 0 {
		c.idHash = t.Hash(c.NS+record.IDSpace, c.ID)
	}
	for i := range c.sub() {
		c.Body.Calls[i].place(t)
	}
	for i := range c.Parts {
		c.Parts[i].hash = t.Hash(c.NS, c.Parts[i].Key)
	}
}

// Body holds the arguments and results of the operations that have no fields in [Call].
type Body struct {
	Calls []Call // Exec: each gets its own status and answer; none is an Exec

	Args  [][]byte   // Command: its name, then its arguments
	User  *auth.User // Command, Settle: whose permissions apply to the keys that it finds; nil: all
	Reply Reply      // Command
	Actor string     // Command: the user whom its event names

	IDTTL int64 // ns for which ID is remembered; 0: Config.IDTTL
	Hold  Hold  // Settle; a TakeAll or Check that names one reserves
	Check *PolicyCheck
	Lease LeaseTerms
	Pause int64 // Drain: ns; 0: none

	command  *command  // what Args names, once it has been looked up
	pooled   bool      // it came from NewCheck or NewCommand
	document *Document // what a command puts in force, once it has been compiled
}

func (c *Call) body() *Body {
	if c.Body == nil {
		c.Body = &Body{}
	}
	return c.Body
}

func (b *Body) user() *auth.User { return cmp.Or(b.User, auth.Anyone) }

var (
	checkBodies   = sync.Pool{New: func() any { return &Body{Check: &PolicyCheck{}} }}
	commandBodies = sync.Pool{New: func() any { return &Body{pooled: true} }}
)

// NewCommand returns the empty body of a Command, from a pool.
func NewCommand() *Body { return commandBodies.Get().(*Body) }

// Release returns a body to its pool, if it came from one.
func Release(b *Body) {
	if b == nil || !b.pooled {
		return
	}
	if b.Check != nil {
		checkBodies.Put(b)
		return
	}
	clear(b.Args)
	*b = Body{Args: b.Args[:0], pooled: true}
	commandBodies.Put(b)
}
