package limiter

import "limitd/fsm"

// operation is a row of the operation table: all that the limiter knows about an [Op].
type operation struct {
	name     string              // in traces
	since    uint8               // the entry version that all members must read
	exec     func(*round, *Call) // decides the call
	keys     func(*Call, func(key []byte))
	readOnly func(*Call) bool // the call never changes state
	frees    func(*Call) bool // the call can return capacity, so earlier denials may no longer hold
	args     codec            // in a forwarded request
	answer   codec            // in its reply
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
		Command: {"command", fsm.VersionTxn, (*round).command, noKeys,
			func(c *Call) bool { return c.command().readOnly }, func(c *Call) bool { return c.command().frees }, commandArgs, commandAnswer},
	}
}

func always(*Call) bool { return true }
func never(*Call) bool  { return false }

func noKeys(*Call, func([]byte)) {}

func ownKeys(c *Call, fn func([]byte)) {
	fn(c.Key)
	for _, k := range c.More {
		fn(k)
	}
}

func partKeys(c *Call, fn func([]byte)) {
	for i := range c.Parts {
		fn(c.Parts[i].Key)
	}
}

// ReadOnly reports whether the call never changes state, whatever its outcome.
func (c *Call) ReadOnly() bool { return operations[c.Op].readOnly(c) }

func (c *Call) frees() bool { return operations[c.Op].frees(c) }

// keys calls fn for each key of the call, in order.
func (c *Call) keys(fn func(key []byte)) { operations[c.Op].keys(c, fn) }

// version is the entry version that all members must read before the call can be used.
func (c *Call) version() uint8 {
	v := operations[c.Op].since
	extended := c.Op == Take && (c.Limit.Extended() || c.CountRefund)
	switch c.Op {
	case TakeAll:
		for i := range c.Parts {
			extended = extended || c.Parts[i].Limit.Extended()
		}
	case Command:
		v = max(v, c.command().since)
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
