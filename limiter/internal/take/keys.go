package take

import (
	"bytes"
	"cmp"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// fewKeys is the number of keys that a call may name however large they are.
const fewKeys = 1024

// eachKey visits the keys of a call until a visit fails, or the call has done too much work.
func (t *Taker) eachKey(c *call.Call, visit func(k txn.Key) error) error {
	budget := t.tx.TotalWork() + state.CallWork
	for i := 0; ; i++ {
		key, ok := c.KeyAt(i)
		if !ok {
			return nil
		}
		if len(c.More) > fewKeys && t.tx.TotalWork() > budget {
			return call.TooLarge
		}
		if err := visit(t.tx.Key(c.NS, key)); err != nil {
			return err
		}
	}
}

// Reset removes all records of the call's keys, or none if that is too much for one entry.
func (t *Taker) Reset(c *call.Call) error {
	c.N = 0
	writes := t.tx.Writes()
	err := t.tx.Atomically(func() error {
		return t.eachKey(c, func(k txn.Key) error {
			removed, err := t.removeKey(k)
			c.N += removed
			return err
		})
	})
	if err != nil {
		return err
	}
	call.MetaOf(c).Changes = t.tx.Writes() != writes
	if t.tx.Timing == state.AfterCommit {
		call.AwaitEntry(c, t.tx)
	}
	return nil
}

// removeKey removes all records of a key, and returns 1 if it had any.
func (t *Taker) removeKey(k txn.Key) (removed int64, _ error) {
	if _, _, isData := t.tx.Get(k, []byte{data.Kind}); isData {
		reply := t.tx.RunData(k.NS, data.DropPages, [][]byte{k.Name})
		if reply.Type == call.ReplyError {
			return 0, &call.Error{Status: call.TooLarge, Text: reply.Text}
		}
		removed = reply.Int
	} else {
		// It resets limits. Even if none are left here, the caller's node may still deny from them.
		t.tx.Synchronously()
	}
	existed, err := t.tx.DeleteKey(k)
	if existed {
		removed++
	}
	return removed, err
}

// Flush removes all records of the call's namespace, with its IDs, holds and pages of data.
func (t *Taker) Flush(c *call.Call) error {
	t.tx.Barrier = true
	err := cmp.Or(t.tx.Clear(c.NS), t.tx.Clear(c.NS+record.IDSpace))
	if len(t.tx.NewHolds) > 0 || t.counters.MayHold(c.NS) {
		err = cmp.Or(err, t.tx.Clear(c.NS+record.HoldSpace))
	}
	if t.tx.Table.Len(c.NS+data.PageSpace) > 0 || t.tx.Writes() > 0 {
		err = cmp.Or(err, t.tx.Clear(c.NS+data.PageSpace))
	}
	if err == nil {
		call.AwaitEntry(c, t.tx)
	}
	return err
}

// FlushAll removes all records except policies and what was set or recorded under them.
func (t *Taker) FlushAll(c *call.Call) error {
	t.tx.Barrier = true
	if err := t.tx.ClearBelow(record.EventSpace); err != nil {
		return err
	}
	call.AwaitEntry(c, t.tx)
	return nil
}

// Read answers an Exists, a Type, a TTL or a List. It needs [call.Place].
func (t *Taker) Read(c *call.Call) error {
	switch c.Op {
	case call.Exists:
		return t.exists(c)
	case call.Type:
		c.N = t.TypeOf(call.KeyOf(c))
	case call.TTL:
		c.N = t.TTL(call.KeyOf(c))
	case call.List:
		return t.list(c)
	}
	return nil
}

// exists counts the call's keys that hold state.
func (t *Taker) exists(c *call.Call) error {
	c.N = 0
	return t.eachKey(c, func(k txn.Key) error {
		c.N += int64(min(1, t.tx.Records(k)))
		return nil
	})
}

// TypeOf returns the type of a key, as [TypeName] takes it. Every record but data belongs to a limit.
func (t *Taker) TypeOf(k txn.Key) int64 {
	found := data.None
	t.tx.Range(k, func(subkey []byte, v txn.Value) {
		found = data.Limit
		if subkey[0] == data.Kind && len(v.Head) > 0 {
			found = data.Type(v.Head[0])
		}
	})
	return int64(found)
}

// typeNames are the replies of TYPE.
var typeNames = [...]string{data.None: "none", data.Limit: "limit", data.String: "string", data.Hash: "hash", data.ZSet: "zset", data.List: "list", data.Set: "set"}

// TypeName is the reply of TYPE for the N of a [call.Type] call.
func TypeName(n int64) string {
	if n < 0 || n >= int64(len(typeNames)) {
		return "unknown"
	}
	return typeNames[n]
}

// noExpiry is the TTL of data that does not expire.
const noExpiry = -1

// TTL returns call.NoKey, noExpiry, or the ns that a limit has left. For data it returns call.NoKey
// minus those ns, because replies round the two differently. [TTLMillis] and [TTLSeconds] read it.
func (t *Taker) TTL(k txn.Key) int64 {
	n := int64(call.NoKey)
	t.tx.Range(k, func(subkey []byte, v txn.Value) {
		switch left := v.Expiry - t.tx.Now; {
		case subkey[0] != data.Kind:
			n = max(n, left)
		case v.Expiry == data.Forever:
			n = noExpiry
		default:
			n = call.NoKey - left
		}
	})
	return n
}

// TTLMillis is the reply of PTTL for the N of a [call.TTL] call.
func TTLMillis(n int64) int64 {
	if n == call.NoKey || n == noExpiry {
		return n
	}
	return state.Millis(max(n, call.NoKey-n))
}

// TTLSeconds is the reply of TTL: rounded up for a limit, and to the nearest for data.
func TTLSeconds(n int64) int64 {
	switch {
	case n < call.NoKey:
		return (TTLMillis(n) + 500) / 1000
	case n > 0:
		return algo.CeilSeconds(n)
	}
	return n
}

// list answers with the records of the call's key, in the order of their subkeys.
func (t *Taker) list(c *call.Call) (err error) {
	k := call.KeyOf(c)
	c.Parts = nil
	t.tx.Range(k, func(subkey []byte, v txn.Value) {
		if subkey[0] == data.Kind {
			err = call.WrongType
		}
		c.Parts = append(c.Parts, call.Part{
			Ident:   bytes.Clone(subkey),
			N:       algo.Usage(subkey, algo.State{Head: v.Head, Tail: v.Tail}, t.tx.Now, t.tx.Offset),
			Verdict: algo.Verdict{ResetAfter: v.Expiry - t.tx.Now},
		})
	})
	for i := range c.Parts {
		if p := &c.Parts[i]; p.Ident[0] == algo.HeldKind {
			p.N = t.counters.Held(k, p.Ident).Units
		}
	}
	t.tx.Listed += len(c.Parts)
	slices.SortFunc(c.Parts, func(a, b call.Part) int { return bytes.Compare(a.Ident, b.Ident) })
	return err
}

// Memory is about the bytes that a key takes in a table at a cluster time; 0 if it holds no state.
func Memory(table *fsm.Table, ns uint8, key []byte, now int64) int64 {
	hash := table.Hash(ns, key)
	n := table.Memory(hash, ns, key, now)
	if n > 0 {
		table.View(hash, ns, key, []byte{data.Kind}, func(head []byte, _ int64) { n += data.PageBytes(head) })
	}
	return n
}
