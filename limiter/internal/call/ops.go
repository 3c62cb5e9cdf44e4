package call

import (
	"hash/maphash"
	"sync/atomic"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/trace"
)

// ProbeKey is the key that readiness checks read.
const ProbeKey = "limitd:ready"

// Op is what a call asks.
type Op uint8

const (
	Take     Op = iota // decide Limit with Cost on Key (0: a peek; negative: a refund)
	Reset              // remove all records of Key and More; N = keys that held state
	Exists             // N = how many of Key and More hold state
	Type               // N = the type of Key, see take.TypeName; 0 if it holds no state
	TTL                // N = ns until Key expires, NoKey if it holds no state; for data, see take.TTLMillis
	Flush              // remove all records of NS
	FlushAll           // remove all records except policies and what was set or recorded under them
	TakeAll            // decide all Parts: all are charged, or none is
	List               // Parts = the records of Key
	Exec               // run Body.Calls in order, in one round and one entry
	Command            // run the command in Body.Args; the answer is Body.Reply
	Settle             // commit, cancel or renew Body.Hold; N = 1 if that was done now
	Check              // decide Body.Check under its policy
	Lease              // charge from Cost to Body.Lease.Max units of Limit on Key; N = units granted
	Drain              // leave at most Cost units of Limit on Key, and none for Body.Pause

	opCount
)

// operation is a row of the operation table. Only name is required. The engine has the
// code that decides each operation.
type operation struct {
	name    string          // in traces
	since   uint8           // the entry version that all members must read
	needs   auth.Permission // a group that may use it, besides limit, and read if it is read-only
	admin   bool            // only the admin group may use it
	decides bool            // it is allowed or denied, and can have an ID
	dated   bool            // it may meet calendar windows that it does not name

	validate func(c *Call, maxHold int64) error  // see CheckOptions
	key      func(c *Call, i int) ([]byte, bool) // see KeyAt
	readOnly func(*Call) bool                    // the call never changes state
	frees    func(*Call) bool                    // the call can return capacity, so earlier denials may no longer hold
	early    func(*Call) bool                    // the call may be asynchronous
	level    func(*Call) uint8                   // a later entry version that its arguments need, or 0
	digest   func([]byte, *Call) []byte          // appends what a retry under its ID must repeat; default: key and args
	denier   func(*Call) ([]byte, *algo.Limit)   // the key and limit that have denied it; default: its own
	variant  func(*Call) uint64                  // equal for calls that take about the same time
	count    func(*Call, *Counters)              // adds an answer to the operation's own counters
	trace    func(*trace.Call, *Call)            // adds its arguments and answer to a trace

	args   codec // in a forwarded request
	answer codec // in its reply
}

// operations is indexed by Op. A feature that needs no fast path adds a row to commands
// instead, which needs no codec. An init function fills it, because rows refer to the table.
var operations [opCount]operation

func init() {
	onKeys := func(name string, args codec) operation {
		return operation{name: name, needs: auth.MayData, key: ownKeys, readOnly: always, early: always, args: args}
	}
	operations = [opCount]operation{
		Take: {
			name: "take", decides: true, validate: validateTake, key: ownKeys,
			readOnly: func(c *Call) bool { return c.Cost == 0 || c.Peek },
			frees:    func(c *Call) bool { return c.Cost < 0 },
			early:    func(c *Call) bool { return c.Cost >= 0 },
			level:    func(c *Call) uint8 { return max(LimitLevel(&c.Limit), fsm.VersionTxn*oneIf(c.CountRefund)) },
			variant:  func(c *Call) uint64 { return uint64(c.Limit.Algorithm)<<1 | uint64(oneIf(c.Cost < 0)) },
			digest:   func(b []byte, c *Call) []byte { return appendLimited(b, c.Key, &c.Limit, c.Cost) },
			trace:    traceTake, args: takeArgs, answer: takeAnswer,
		},
		TakeAll: {
			name: "takeall", decides: true, validate: validateParts, key: partKeys,
			readOnly: peeks, early: always, level: partsLevel, digest: appendParts, trace: traceParts, args: partArgs, answer: partAnswer,
			denier: func(c *Call) ([]byte, *algo.Limit) { return c.Parts[c.N].Key, &c.Parts[c.N].Limit },
		},
		Reset:    {name: "reset", needs: auth.MayData, key: ownKeys, frees: always, early: always, args: keyArgs},
		Exists:   onKeys("exists", keyArgs),
		Type:     onKeys("type", noArgs),
		TTL:      onKeys("ttl", noArgs),
		List:     {name: "list", dated: true, key: ownKeys, readOnly: always, early: always, answer: listAnswer},
		Flush:    {name: "flush", admin: true, frees: always},
		FlushAll: {name: "flushall", admin: true, frees: always},
		// Transactions and commands need one consistent state, which only a round has.
		Exec: {
			name: "exec", since: fsm.VersionTxn, level: execLevel, variant: execVariant,
			readOnly: func(c *Call) bool { return !c.anySub(func(s *Call) bool { return !s.ReadOnly() }) },
			frees:    func(c *Call) bool { return c.anySub(Frees) },
			args:     codec{appendSubCalls, readSubCalls}, answer: codec{appendSubAnswers, readSubAnswers},
		},
		Command: {
			name: "command", since: fsm.VersionTxn, validate: validateCommand, key: commandKeys,
			readOnly: func(c *Call) bool { return CommandOf(c).ReadOnly },
			frees:    func(c *Call) bool { return CommandOf(c).frees },
			early:    commandEarly, level: commandLevel, variant: commandVariant, args: commandArgs, answer: commandAnswer,
		},
		Settle: {
			name: "settle", since: fsm.VersionTxn, validate: validateSettle, count: countSettle,
			// No node denies locally where it meets a hold, so only a success, which may reset limits, counts.
			frees: func(c *Call) bool { return c.Body.Hold.Outcome == Success },
			level: func(c *Call) uint8 { return fsm.VersionLedger * oneIf(c.Body.Hold.Action == Abandon) },
			args:  settleArgs, answer: settleAnswer,
		},
		Check: {
			name: "check", since: fsm.VersionTxn, decides: true, dated: true,
			validate: validateCheck, readOnly: peeks, args: checkArgs, answer: checkAnswer, trace: traceCheck,
			frees:   func(c *Call) bool { return c.Body.Check.refunds() },
			early:   func(c *Call) bool { return !c.Body.Check.refunds() },
			variant: func(c *Call) uint64 { return maphash.Bytes(variantSeed, c.Body.Check.Policy) },
		},
		Lease: {
			name: "lease", since: fsm.VersionTxn, decides: true,
			level:    func(c *Call) uint8 { return LimitLevel(&c.Limit) },
			validate: validateLease, key: ownKeys, count: countLease, args: leaseArgs, answer: leaseAnswer,
		},
		Drain: {
			name: "drain", since: fsm.VersionLedger, validate: validateDrain, key: ownKeys,
			args: drainArgs, answer: takeAnswer,
		},
	}
	for i := range operations {
		operations[i].setDefaults()
	}
}

func (op *operation) setDefaults() {
	op.since = max(op.since, 1)
	if op.validate == nil {
		op.validate = validateOptions
	}
	if op.args.read == nil {
		op.args = noArgs
	}
	if op.digest == nil {
		op.digest = func(b []byte, c *Call) []byte { return op.args.append(appendBytes(b, c.Key), c) }
	}
	if op.answer.read == nil {
		op.answer = numberAnswer
	}
}

// Counters are the counters of single operations.
type Counters struct {
	Overruns, LateCommits atomic.Uint64
	Leases, LeasedUnits   atomic.Uint64
}

func always(*Call) bool  { return true }
func peeks(c *Call) bool { return c.Peek }

func partKeys(c *Call, i int) ([]byte, bool) {
	if i >= len(c.Parts) {
		return nil, false
	}
	return c.Parts[i].Key, true
}

func ownKeys(c *Call, i int) ([]byte, bool) {
	if i == 0 || i > len(c.More) {
		return c.Key, i == 0
	}
	return c.More[i-1], true
}

// Known reports whether the operation exists.
func (op Op) Known() bool { return op < opCount }

// KeyAt returns the i-th key that the call names, or false if it has no more. The keys of
// an Exec are those of its calls.
func (c *Call) KeyAt(i int) ([]byte, bool) {
	if key := operations[c.Op].key; key != nil {
		return key(c, i)
	}
	return nil, false
}

// Decides reports whether the call is allowed or denied.
func (c *Call) Decides() bool { return c.Op.Known() && operations[c.Op].decides }

// ReadOnly reports whether the call never changes state, whatever its outcome.
func (c *Call) ReadOnly() bool {
	readOnly := operations[c.Op].readOnly
	return readOnly != nil && readOnly(c)
}

// Needs returns the permissions of which the caller must have one. It is 0 for the commands
// that administer the cluster or its policies.
func (c *Call) Needs() (need auth.Permission) {
	switch op := &operations[c.Op]; {
	case c.Op == Command:
		return CommandOf(c).Needs
	case op.admin:
		return auth.MayAdmin
	case c.ReadOnly():
		return op.needs | auth.MayLimit | auth.MayRead
	default:
		return op.needs | auth.MayLimit
	}
}

// Frees reports whether a call can return capacity, so that earlier denials may no longer hold.
func Frees(c *Call) bool {
	frees := operations[c.Op].frees
	return frees != nil && frees(c)
}

// Denier returns the key and the limit that have denied a call other than a Check.
func Denier(c *Call) ([]byte, *algo.Limit) {
	if denier := operations[c.Op].denier; denier != nil {
		return denier(c)
	}
	return c.Key, &c.Limit
}

var variantSeed = maphash.MakeSeed()

// Variant is equal for the calls of one operation that take about the same time.
func Variant(c *Call) uint64 {
	if variant := operations[c.Op].variant; variant != nil {
		return variant(c)
	}
	return 0
}

func execVariant(c *Call) (v uint64) {
	for i := range c.Body.Calls {
		sub := &c.Body.Calls[i]
		v = v*31 + Variant(sub) + uint64(sub.Op)
	}
	return v
}

func countLease(c *Call, s *Counters) {
	if c.Verdict.Allowed && !c.Repeated {
		s.Leases.Add(1)
		s.LeasedUnits.Add(uint64(c.N))
	}
}

func countSettle(c *Call, s *Counters) {
	s.Overruns.Add(uint64(oneIf(c.Body.Hold.Overrun)))
	s.LateCommits.Add(uint64(oneIf(c.Body.Hold.Late)))
}

// MayBeEarly reports whether a call that is not an Exec is of a kind that can be answered before
// its entry commits.
func MayBeEarly(c *Call) bool {
	early := operations[c.Op].early
	return early != nil && early(c) && !NamesHold(c)
}

// Dated reports whether a call may meet a calendar window, and so needs the calendar's offset.
func Dated(c *Call) bool {
	if c.Limit.Dated() || operations[c.Op].dated {
		return true
	}
	for i := range c.Parts {
		if c.Parts[i].Limit.Dated() {
			return true
		}
	}
	return false
}

// Count adds an answered call to its operation's own counters.
func (s *Counters) Count(c *Call) {
	if count := operations[c.Op].count; count != nil {
		count(c, s)
	}
}
