package engine

import (
	"bytes"
	"slices"

	"limitd/algo"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
)

// Operations on whole keys and namespaces.

// fewKeys is the number of keys that a call may name however large they are.
const fewKeys = 1024

// eachKey visits the keys of a call until that fails, or has done too much work.
func (r *Round) eachKey(c *Call, visit func(key []byte)) {
	budget := r.work() + execWork
	c.keys(func(key []byte) {
		if c.Status == OK && len(c.More) > fewKeys && r.work() > budget {
			c.Status = TooLarge
		}
		if c.Status == OK {
			visit(key)
		}
	})
}

// reset removes all records of the keys, or none if that is too much for one entry.
func (r *Round) reset(c *Call) {
	c.N = 0
	writes := r.tx.Writes()
	r.atomically(c, func() {
		r.eachKey(c, func(key []byte) {
			_, _, isData := r.tx.Get(r.tx.Key(c.NS, key), []byte{data.Kind})
			if isData {
				reply := r.runData(c, data.DropPages, [][]byte{key})
				if c.N += reply.Int; reply.Type == ReplyError {
					c.fail(TooLarge, reply.Text)
					return
				}
			}
			existed, err := r.tx.DeleteKey(r.tx.Key(c.NS, key))
			c.N += int64(oneIf(existed))
			c.failOn(err)
			if !isData {
				// It resets limits. Even if none are left here, the caller's node may still deny from them.
				r.tx.Synchronously()
			}
		})
	})
	c.changes = r.tx.Writes() != writes
	if r.tx.Timing == AfterCommit {
		r.agreed(c)
	}
}

func (r *Round) flush(c *Call) {
	r.tx.Barrier = true
	c.failOn(r.tx.Clear(c.NS))
	c.failOn(r.tx.Clear(c.NS + record.IDSpace))
	if len(r.holds) > 0 || r.counters.MayHold(c.NS) {
		c.failOn(r.tx.Clear(c.NS + record.HoldSpace))
	}
	if r.tx.Table.Len(c.NS+data.PageSpace) > 0 || r.tx.Writes() > 0 {
		c.failOn(r.tx.Clear(c.NS + data.PageSpace))
	}
	r.agreed(c)
}

func (r *Round) flushAll(c *Call) {
	r.tx.Barrier = true
	c.failOn(r.tx.ClearBelow(record.EventSpace))
	r.agreed(c)
}

func (r *Round) exists(c *Call) {
	c.N = 0
	r.eachKey(c, func(key []byte) { c.N += int64(min(1, r.tx.Records(r.tx.Key(c.NS, key)))) })
}

func (r *Round) typeOf(c *Call) {
	c.N = 0
	r.tx.Range(c.key(), func(ident []byte, v txn.Value) { c.N = int64(typeOf(ident, v)) })
}

func (r *Round) ttl(c *Call) {
	c.N = NoKey
	r.tx.Range(c.key(), func(ident []byte, v txn.Value) {
		switch {
		case ident[0] != data.Kind:
			c.N = max(c.N, v.Expiry-r.tx.Now)
		case v.Expiry == data.Forever:
			c.N = noExpiry
		default:
			c.N = NoKey - (v.Expiry - r.tx.Now)
		}
	})
}

// list reports the records of a key in the order of their subkeys.
func (r *Round) list(c *Call) {
	c.Parts = nil
	r.tx.Range(c.key(), func(ident []byte, v txn.Value) {
		if ident[0] == data.Kind {
			c.Status = WrongType
		}
		c.Parts = append(c.Parts, Part{
			Ident:   bytes.Clone(ident),
			N:       algo.Usage(ident, algo.State{Head: v.Head, Tail: v.Tail}, r.tx.Now, r.tx.Offset),
			Verdict: algo.Verdict{ResetAfter: v.Expiry - r.tx.Now},
		})
	})
	for i := range c.Parts {
		if p := &c.Parts[i]; p.Ident[0] == algo.HeldKind {
			p.N = r.counters.Held(c.key(), p.Ident).Units
		}
	}
	r.tx.Listed += len(c.Parts)
	slices.SortFunc(c.Parts, func(a, b Part) int { return bytes.Compare(a.Ident, b.Ident) })
}

// Memory is about the bytes that a key takes in the table of this node; 0 if it holds no state.
func (e *Engine) Memory(ns uint8, key []byte, now int64) int64 {
	tab := e.f.Table()
	n := tab.Memory(tab.Hash(ns, key), ns, key, now)
	if n > 0 {
		tab.View(tab.Hash(ns, key), ns, key, []byte{data.Kind}, func(head []byte, _ int64) { n += data.PageBytes(head) })
	}
	return n
}

// typeNames are the replies of TYPE.
var typeNames = [...]string{data.None: "none", data.Limit: "limit", data.String: "string", data.Hash: "hash", data.ZSet: "zset", data.List: "list", data.Set: "set"}

// typeOf returns the type of the key that has a record. All but data belong to limits.
func typeOf(ident []byte, v txn.Value) data.Type {
	if ident[0] == data.Kind && len(v.Head) > 0 {
		return data.Type(v.Head[0])
	}
	return data.Limit
}

// TypeName is the reply of TYPE for the N of a [Type] call.
func TypeName(n int64) string {
	if n < 0 || n >= int64(len(typeNames)) {
		return "unknown"
	}
	return typeNames[n]
}

// The N of a TTL call is NoKey, noExpiry, the ns that a limit has left, or NoKey minus the
// ns that a data key has left, because the two are rounded differently.
const noExpiry = -1

// TTLMillis is the reply of PTTL for the N of a [TTL] call.
func TTLMillis(n int64) int64 {
	if n == NoKey || n == noExpiry {
		return n
	}
	return Millis(max(n, NoKey-n))
}

// TTLSeconds is the reply of TTL: rounded up for a limit, and to the nearest for data.
func TTLSeconds(n int64) int64 {
	switch {
	case n < NoKey:
		return (TTLMillis(n) + 500) / 1000
	case n > 0:
		return algo.CeilSeconds(n)
	}
	return n
}

// TypeOf is the reply of TYPE from this node's state.
func (e *Engine) TypeOf(ns uint8, key []byte, now int64) string {
	r, c := e.reader(now), Call{NS: ns, Key: key}
	c.place(r.tx.Table)
	r.typeOf(&c)
	return TypeName(c.N)
}
