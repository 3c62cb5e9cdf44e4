package limiter

import (
	"bytes"
	"slices"

	"limitd/algo"
	"limitd/internal/data"
	"limitd/internal/txn"
)

// Operations on whole keys and namespaces.

// reset removes all records of the keys, or none if that is too much for one entry.
func (r *round) reset(c *Call) {
	c.N = 0
	r.atomically(c, func() {
		c.keys(func(key []byte) {
			if c.Status != OK {
				return
			}
			if _, _, isData := r.tx.Get(r.tx.Key(c.NS, key), []byte{data.Kind}); isData {
				reply := r.runData(c, data.DropPages, [][]byte{key})
				if c.N += reply.Int; reply.Type == ReplyError {
					c.fail(TooLarge, reply.Text)
					return
				}
			}
			existed, err := r.tx.DeleteKey(r.tx.Key(c.NS, key))
			c.N += int64(oneIf(existed))
			c.Status = statusOf(err)
		})
	})
	r.agreed(c)
}

func (r *round) flush(c *Call) {
	if c.Status = statusOf(r.tx.Clear(c.NS)); c.Status == OK {
		c.Status = statusOf(r.tx.Clear(c.NS + idSpace))
	}
	if c.Status == OK && r.mayHold(c.NS) {
		c.Status = statusOf(r.tx.Clear(c.NS + holdSpace))
	}
	if c.Status == OK && (r.tab.Len(c.NS+data.PageSpace) > 0 || r.tx.Writes() > 0) {
		c.Status = statusOf(r.tx.Clear(c.NS + data.PageSpace))
	}
	r.agreed(c)
}

func (r *round) flushAll(c *Call) {
	c.Status = statusOf(r.tx.ClearBelow(overrideSpace))
	r.agreed(c)
}

func (r *round) exists(c *Call) {
	c.N = 0
	c.keys(func(key []byte) { c.N += int64(min(1, r.records(r.tx.Key(c.NS, key)))) })
}

// records counts the live records of a key.
func (r *round) records(k txn.Key) (n int) {
	r.tx.Range(k, func([]byte, txn.Value) { n++ })
	return n
}

func (r *round) typeOf(c *Call) {
	c.N = 0
	r.tx.Range(c.key(), func(ident []byte, v txn.Value) { c.N = int64(typeOf(ident, v)) })
}

func (r *round) ttl(c *Call) {
	c.N = NoKey
	r.tx.Range(c.key(), func(ident []byte, v txn.Value) {
		switch {
		case ident[0] != data.Kind:
			c.N = max(c.N, v.Expiry-r.now)
		case v.Expiry == data.Forever:
			c.N = noExpiry
		default:
			c.N = NoKey - (v.Expiry - r.now)
		}
	})
}

// list reports the records of a key in the order of their subkeys.
func (r *round) list(c *Call) {
	c.Parts = nil
	r.tx.Range(c.key(), func(ident []byte, v txn.Value) {
		if ident[0] == data.Kind {
			c.Status = WrongType
		}
		c.Parts = append(c.Parts, Part{
			Ident:   bytes.Clone(ident),
			N:       algo.Usage(ident, algo.State{Head: v.Head, Tail: v.Tail}, r.now, r.offset),
			Verdict: algo.Verdict{ResetAfter: v.Expiry - r.now},
		})
	})
	for i := range c.Parts {
		if p := &c.Parts[i]; p.Ident[0] == algo.HeldKind {
			p.N = r.held(c.key(), p.Ident).units
		}
	}
	r.listed += len(c.Parts)
	slices.SortFunc(c.Parts, func(a, b Part) int { return bytes.Compare(a.Ident, b.Ident) })
}
