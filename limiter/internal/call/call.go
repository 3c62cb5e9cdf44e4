package call

import (
	"cmp"
	"sync"
	"time"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// MaxParts is the most limits of one TakeAll.
const MaxParts = 32

// NoKey is TTL's N for a key that holds no state.
const NoKey = -2

// Namespaces is the number of namespaces (SELECT 0 to 15).
const Namespaces = 16

// Call is one request and its answer. The memory of its keys must stay valid until it is answered.
type Call struct {
	Op          Op
	NS          uint8 // the namespace, which Redis calls a database
	CountRefund bool  // Take with a negative Cost: set N to the units that were refunded
	Force       bool  // Take, TakeAll: record the cost even past the limit
	Async       bool  // it may be answered before its entry commits, unless its policy says otherwise
	NewID       bool  // the caller promises that ID has never been sent, so any node may deny the call
	Key         []byte
	More        [][]byte // further keys of Reset and Exists
	Limit       algo.Limit
	Cost        int64
	Peek        bool   // Take, TakeAll: say whether Cost would pass, and charge nothing
	Parts       []Part // the limits of a TakeAll, each with its own record; also the answer of List
	Traced      bool   // Take, TakeAll: set Origin in the answer
	ID          []byte // an idempotency key: a repeat with the same ID is not charged again; empty: none
	Tag         uint64 // identifies the call in traces; 0: none
	Owner       Owner  // of ID and Body.Hold
	Body        *Body  // of Exec, Command, Settle, Check, Lease and Drain; optional for Take and TakeAll

	Status   Status       // OK, or why there is no answer
	Detail   string       // a more specific text for Status; see ErrorText
	Verdict  algo.Verdict // for a TakeAll, it has only Allowed and the longest RetryAfter
	At       int64        // cluster time of the decision, in ns; a forwarded CL.THROTTLE does not get it
	Origin   *Origin      // if Traced
	Repeated bool         // the answer is that of an earlier call with this ID
	N        int64        // the numeric answer; see Op. TakeAll: the part with the longest wait, or -1

	hash   uint64 // of Key; see Place
	idHash uint64 // of ID
	meta   Meta
}

// Meta is what a node notes about a call while it answers it. It is not forwarded.
type Meta struct {
	Report        uint64       // the number of its regional report, if this node has admitted it
	Paid          uint32       // for traces: a bit for each part that a retry did not charge again
	Changes       bool         // its answer holds only if the entry of its round is committed
	Timing        state.Timing // when its answer may leave, once a round has decided it
	ForwardCause  uint8        // why a non-voter did not admit it; a regional.Cause
	DeniedLocally bool         // from this node's own state; see TakeLocalDenial
	Recalled      bool         // the record of its batch's slot has answered it, and no round has decided it again
	Undecodable   bool         // another node forwarded it, and this one does not understand it
}

// MetaOf returns the node's notes about a call.
func MetaOf(c *Call) *Meta { return &c.meta }

// ErrorText is the error of a failed call as it goes to the client, with its prefix.
func (c *Call) ErrorText() string {
	if c.Detail != "" {
		return c.Detail
	}
	return c.Status.Error()
}

// KeyOf returns the call's key in the table. It needs [Place].
func KeyOf(c *Call) txn.Key { return txn.Key{Hash: c.hash, NS: c.NS, Name: c.Key} }

// IDKeyOf returns the key of the call's ID in the table. It needs [Place].
func IDKeyOf(c *Call) txn.Key { return txn.Key{Hash: c.idHash, NS: c.NS + record.IDSpace, Name: c.ID} }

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

// Changes reports whether the answer of a call holds only if the entry of its round is committed.
func Changes(c *Call) bool { return c.meta.Changes }

// AwaitEntry makes the answer of a call wait for the commit of an entry, even if the call has
// changed nothing. A call that returns capacity needs that: the entry's index tells the caller's
// node how far it must catch up before it denies from its own state again.
func AwaitEntry(c *Call, tx *state.Tx) {
	c.meta.Changes = true
	tx.NeedsEntry = true
	tx.Synchronously()
}

// followerMargin is the shortest wait with which a follower denies a call, in ns.
const followerMargin = int64(20 * time.Millisecond)

// StandsLocally reports whether a verdict that a node has reached on its applied state, without
// writing, is the answer. An admission never is, because it has to be recorded. A follower's time
// may lag, so it also leaves peeks to the leader, and denials that are over in a moment.
func StandsLocally(v *algo.Verdict, peek, leading bool) bool {
	if leading {
		return peek || !v.Allowed
	}
	if peek || v.Allowed {
		return false
	}
	return v.RetryAfter == algo.Never || v.RetryAfter >= followerMargin
}

// SubCalls returns the calls of an Exec, and none for other operations.
func SubCalls(c *Call) []Call {
	if c.Op != Exec {
		return nil
	}
	return c.Body.Calls
}

func (c *Call) anySub(is func(*Call) bool) bool {
	for i := range SubCalls(c) {
		if is(&c.Body.Calls[i]) {
			return true
		}
	}
	return false
}

// TakeLocalDenial reports, once, that the call's denial came from this node's own state.
func TakeLocalDenial(c *Call) (local bool) {
	local = c.meta.DeniedLocally
	c.meta.DeniedLocally = false
	return local
}

// Part is one limit of a TakeAll and its answer, or one record of a List.
type Part struct {
	Key     []byte
	Limit   algo.Limit
	Cost    int64
	Verdict algo.Verdict

	Ident []byte // List: the record's subkey; Verdict.ResetAfter is the time until it expires
	N     int64  // List: the units in use

	hash uint64
}

// PartKey returns a part's key in the table. It needs [Place].
func PartKey(p *Part, ns uint8) txn.Key { return txn.Key{Hash: p.hash, NS: ns, Name: p.Key} }

// AsPart returns the key, the limit and the cost of a Take as a part.
func AsPart(c *Call) Part { return Part{Key: c.Key, Limit: c.Limit, Cost: c.Cost, hash: c.hash} }

// ConcludeParts makes the verdict of a TakeAll from those of its parts.
func ConcludeParts(c *Call) {
	c.Verdict = algo.Verdict{Allowed: true}
	c.N = -1
	for i := range c.Parts {
		v := &c.Parts[i].Verdict
		if v.Allowed {
			continue
		}
		if c.Verdict.Allowed || waitsLonger(v, &c.Verdict) {
			c.N = int64(i)
			c.Verdict.RetryAfter = v.RetryAfter
		}
		c.Verdict.Allowed = false
	}
}

// waitsLonger compares the waits of two denials. As an unsigned number, algo.Never is the longest.
func waitsLonger(a, b *algo.Verdict) bool { return uint64(a.RetryAfter) > uint64(b.RetryAfter) }

// Size is about the bytes that a call takes in the queue.
func Size(c *Call) int64 {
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
			n += Size(&c.Body.Calls[i])
		}
		for _, arg := range c.Body.Args {
			n += int64(len(arg)) + 24
		}
	}
	return n
}

// Place hashes the keys of a call. The hashes are valid only for that table.
func Place(c *Call, t *fsm.Table) {
	c.hash = t.Hash(c.NS, c.Key)
	if len(c.ID) > 0 {
		c.idHash = t.Hash(c.NS+record.IDSpace, c.ID)
	}
	for i := range SubCalls(c) {
		Place(&c.Body.Calls[i], t)
	}
	for i := range c.Parts {
		c.Parts[i].hash = t.Hash(c.NS, c.Parts[i].Key)
	}
}

// DefaultLeaseTTL is the validity of a lease that does not ask for another.
const DefaultLeaseTTL = time.Second

// LeaseTerms complete a Lease call, whose Cost is the least that it accepts.
type LeaseTerms struct {
	Max int64 // units
	TTL int64 // ns; 0: DefaultLeaseTTL

	Valid int64 // answer: ns for which the units may still be spent
}

// ValidMillis rounds down, so that a holder never spends too late.
func (t *LeaseTerms) ValidMillis() int64 { return t.Valid / 1e6 }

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

	command  *CommandInfo     // what Args names, once it has been looked up
	pooled   bool             // it came from NewCheck or NewCommand
	proposed *policy.Compiled // see Proposed
}

func (c *Call) body() *Body {
	if c.Body == nil {
		c.Body = &Body{}
	}
	return c.Body
}

// UserOf returns the user whose permissions apply to the keys that a Command or a Settle finds.
func UserOf(c *Call) *auth.User { return cmp.Or(c.Body.User, auth.Anyone) }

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
