package limiter

import (
	"limitd/fsm"
	"limitd/internal/auth"
)

// operation is a row of the operation table: all that the limiter knows about an [Op].
type operation struct {
	name     string                              // in traces
	since    uint8                               // the entry version that all members must read
	exec     func(*round, *Call)                 // decides the call
	key      func(c *Call, i int) ([]byte, bool) // see KeyAt
	readOnly func(*Call) bool                    // the call never changes state
	frees    func(*Call) bool                    // the call can return capacity, so earlier denials may no longer hold
	args     codec                               // in a forwarded request
	answer   codec                               // in its reply
}

// operations is indexed by Op. A feature that needs no fast path adds a row to commands
// instead, which needs no codec.
var operations [opCount]operation

func init() {
	operations = [opCount]operation{
		Take: {"take", 1, (*round).take, ownKeys,
			func(c *Call) bool { return c.Cost == 0 || c.Peek }, func(c *Call) bool { return c.Cost < 0 }, takeArgs, takeAnswer},
		TakeAll:  {"takeall", 1, (*round).takeAll, partKeys, func(c *Call) bool { return c.Peek }, never, partArgs, partAnswer},
		Reset:    {"reset", 1, (*round).reset, ownKeys, never, always, keyArgs, numberAnswer},
		Exists:   {"exists", 1, (*round).exists, ownKeys, always, never, keyArgs, numberAnswer},
		Type:     {"type", 1, (*round).typeOf, ownKeys, always, never, noArgs, numberAnswer},
		TTL:      {"ttl", 1, (*round).ttl, ownKeys, always, never, noArgs, numberAnswer},
		List:     {"list", 1, (*round).list, ownKeys, always, never, noArgs, listAnswer},
		Flush:    {"flush", 1, (*round).flush, noKeys, never, always, noArgs, numberAnswer},
		FlushAll: {"flushall", 1, (*round).flushAll, noKeys, never, always, noArgs, numberAnswer},
		Exec: {"exec", fsm.VersionTxn, (*round).exec, noKeys,
			func(c *Call) bool { return !c.anySub(func(s *Call) bool { return !s.ReadOnly() }) },
			func(c *Call) bool { return c.anySub((*Call).frees) }, codec{appendSubCalls, readSubCalls}, codec{appendSubAnswers, readSubAnswers}},
		Command: {"command", fsm.VersionTxn, (*round).command, commandKeys,
			func(c *Call) bool { return c.command().readOnly }, func(c *Call) bool { return c.command().frees }, commandArgs, commandAnswer},
		// Calls that meet a hold go to the leader, so releasing one needs no fence.
		Settle: {"settle", fsm.VersionTxn, (*round).settle, noKeys,
			never, func(c *Call) bool { return c.Body.Hold.Outcome == Success }, settleArgs, settleAnswer},
		Check: {"check", fsm.VersionTxn, (*round).check, noKeys,
			func(c *Call) bool { return c.Peek }, func(c *Call) bool { return c.Body.Check.refunds() }, checkArgs, checkAnswer},
		Lease: {"lease", fsm.VersionTxn, (*round).lease, ownKeys, never, never, leaseArgs, leaseAnswer},
	}
}

func always(*Call) bool { return true }
func never(*Call) bool  { return false }

func noKeys(*Call, int) ([]byte, bool) { return nil, false }

func ownKeys(c *Call, i int) ([]byte, bool) {
	if i == 0 || i > len(c.More) {
		return c.Key, i == 0
	}
	return c.More[i-1], true
}

func partKeys(c *Call, i int) ([]byte, bool) {
	if i >= len(c.Parts) {
		return nil, false
	}
	return c.Parts[i].Key, true
}

func commandKeys(c *Call, i int) ([]byte, bool) {
	cmd := c.command()
	at := 1 + i*max(1, cmd.keyStep)
	if at >= len(c.Body.Args) || cmd.keyStep == 0 && i >= cmd.keys {
		return nil, false
	}
	return c.Body.Args[at], true
}

// Known reports whether the operation exists.
func (op Op) Known() bool { return op < opCount }

// KeyAt returns the i-th key that the call names, or false if it has no more. The keys of
// an Exec are those of its calls.
func (c *Call) KeyAt(i int) ([]byte, bool) { return operations[c.Op].key(c, i) }

// ReadOnly reports whether the call never changes state, whatever its outcome.
func (c *Call) ReadOnly() bool { return operations[c.Op].readOnly(c) }

// Needs returns the permissions of which the caller must have one. It is 0 for the commands
// that administer the cluster or its policies.
func (c *Call) Needs() (need auth.Permission) {
	switch c.Op {
	case Command:
		return c.command().needs
	case Flush, FlushAll:
		return auth.MayAdmin
	case Reset, Exists, Type, TTL:
		need = auth.MayData
	}
	if c.ReadOnly() {
		need |= auth.MayRead
	}
	return need | auth.MayLimit
}

func (c *Call) frees() bool { return operations[c.Op].frees(c) }

// keys calls fn for each key of the call, in order.
func (c *Call) keys(fn func(key []byte)) {
	for i := 0; ; i++ {
		key, ok := c.KeyAt(i)
		if !ok {
			return
		}
		fn(key)
	}
}

// version is the entry version that all members must read before the call can be used.
func (c *Call) version() uint8 {
	v := operations[c.Op].since
	extended := c.Force || c.Body != nil || c.Op == Take && (c.Limit.Extended() || c.CountRefund)
	switch c.Op {
	case TakeAll:
		for i := range c.Parts {
			extended = extended || c.Parts[i].Limit.Extended()
		}
	case Command:
		v = max(v, c.command().since)
		if doc := c.Body.document; doc != nil && doc.UsesAlways {
			v = max(v, fsm.VersionAlways)
		}
	case Exec:
		for i := range c.Body.Calls {
			v = max(v, c.Body.Calls[i].version())
		}
	}
	if extended {
		v = max(v, fsm.VersionTxn)
	}
	return v
}
