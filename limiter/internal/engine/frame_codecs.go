package engine

import (
	"encoding/binary"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/store/data"
)

// codec writes and reads the arguments or the answer of one operation. FORMAT.md has the
// layouts. Arguments are checked as if a client had sent them.
type codec struct {
	append func(dst []byte, c *Call) []byte
	read   func(r *frameReader, c *Call)
}

var noArgs = codec{func(dst []byte, _ *Call) []byte { return dst }, func(*frameReader, *Call) {}}

var keyArgs = codec{
	func(dst []byte, c *Call) []byte { return appendList(dst, c.More) },
	func(r *frameReader, c *Call) { c.More = r.list(fsm.MaxKey) },
}

var takeArgs = codec{
	func(dst []byte, c *Call) []byte {
		dst = append(dst, byte(c.Limit.Algorithm))
		if c.Limit.Algorithm == algo.Throttle {
			return appendVarints(dst, c.Limit.Interval, c.Limit.Burst, c.Cost)
		}
		return binary.AppendVarint(appendString(append(dst, oneIf(c.Peek)), c.Limit.String()), c.Cost)
	},
	func(r *frameReader, c *Call) {
		if a := algo.Algorithm(r.byte()); a == algo.Throttle {
			c.Limit = algo.Limit{Algorithm: a, Interval: r.varint(), Burst: r.varint()}
			r.unknown = c.Limit.Check() != nil
		} else {
			c.Peek, c.Limit = r.byte() == 1, r.limit()
		}
		c.Cost = r.varint()
		r.unknown = r.unknown || c.Limit.CheckCost(c.Cost) != nil
	},
}

var partArgs = codec{
	func(dst []byte, c *Call) []byte {
		return appendParts(append(dst, oneIf(c.Peek), byte(len(c.Parts))), c)
	},
	func(r *frameReader, c *Call) {
		c.Peek = r.byte() == 1
		if c.Parts = make([]Part, r.count(MaxParts)); len(c.Parts) == 0 {
			r.fail()
		}
		for i := range c.Parts {
			c.Parts[i] = Part{Key: r.key(), Limit: r.limit(), Cost: r.varint()}
		}
	},
}

var numberAnswer = codec{
	func(dst []byte, c *Call) []byte { return binary.AppendVarint(dst, c.N) },
	func(r *frameReader, c *Call) { c.N = r.varint() },
}

var takeAnswer = codec{
	func(dst []byte, c *Call) []byte {
		dst = appendVerdict(dst, &c.Verdict)
		if c.Limit.Algorithm != algo.Throttle {
			dst = appendVarints(dst, c.Verdict.Delay, c.At)
		}
		if c.CountRefund {
			dst = binary.AppendVarint(dst, c.N)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		r.verdict(&c.Verdict)
		if c.Limit.Algorithm != algo.Throttle {
			c.Verdict.Delay, c.At = r.varint(), r.varint()
		}
		if c.CountRefund {
			c.N = r.varint()
		}
	},
}

var partAnswer = codec{
	func(dst []byte, c *Call) []byte {
		dst = binary.AppendVarint(dst, c.At)
		for i := range c.Parts {
			v := &c.Parts[i].Verdict
			dst = binary.AppendVarint(appendVerdict(dst, v), v.Delay)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		c.At = r.varint()
		for i := range c.Parts {
			r.verdict(&c.Parts[i].Verdict)
			c.Parts[i].Verdict.Delay = r.varint()
		}
		c.conclude()
	},
}

var listAnswer = codec{
	func(dst []byte, c *Call) []byte {
		dst = binary.AppendUvarint(dst, uint64(len(c.Parts)))
		for i := range c.Parts {
			p := &c.Parts[i]
			dst = appendVarints(appendBytes(dst, p.Ident), p.N, p.Verdict.ResetAfter)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		c.Parts = make([]Part, r.count(len(r.b)))
		for i := range c.Parts {
			p := &c.Parts[i]
			p.Ident, p.N, p.Verdict.ResetAfter = r.key(), r.varint(), r.varint()
		}
	},
}

func appendList(dst []byte, list [][]byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, b := range list {
		dst = appendBytes(dst, b)
	}
	return dst
}

// list reads fields of up to most bytes each.
func (r *frameReader) list(most int) (list [][]byte) {
	for n := r.count(maxFrameKeys); n > 0 && !r.bad; n-- {
		list = append(list, r.bytes(most))
	}
	return list
}

// Reply is the answer of a [Command], independent of the client's protocol.
type Reply = data.Reply

// The basic types of a [Reply].
const (
	ReplyNull   = data.ReplyNull
	ReplyInt    = data.ReplyInt
	ReplyBulk   = data.ReplyBulk
	ReplyStatus = data.ReplyStatus
	ReplyError  = data.ReplyError
	ReplyArray  = data.ReplyArray
)

var commandArgs = codec{
	func(dst []byte, c *Call) []byte {
		u := c.Body.User
		if dst = append(appendList(dst, c.Body.Args), oneIf(u != nil)); u == nil {
			return dst
		}
		dst = append(binary.AppendUvarint(dst, uint64(c.Owner)), byte(u.May), oneIf(u.Scoped()))
		return appendPatterns(dst, u.Keys)
	},
	func(r *frameReader, c *Call) {
		c.Body = NewCommand()
		c.Body.Actor = r.actor
		for n := r.count(maxFrameKeys); n > 0 && !r.bad; n-- {
			c.Body.Args = append(c.Body.Args, r.bytes(fsm.MaxState))
		}
		if r.byte() == 0 {
			return
		}
		u := &auth.User{}
		c.Body.User, c.Owner, u.May = u, Owner(r.uvarint()), auth.Permission(r.byte())
		scoped, keys := r.byte() == 1, r.patterns()
		if scoped || len(keys) > 0 {
			u.Keys = keys
		}
	},
}

var commandAnswer = codec{
	func(dst []byte, c *Call) []byte { return appendTyped(dst, &c.Body.Reply) },
	func(r *frameReader, c *Call) { c.Body.Reply = r.reply(0) },
}

func appendTyped(dst []byte, v *Reply) []byte {
	switch dst = append(dst, byte(v.Type)); {
	case v.Type == ReplyInt:
		dst = binary.AppendVarint(dst, v.Int)
	case v.HasItems():
		dst = binary.AppendUvarint(dst, uint64(len(v.Items)))
		for i := range v.Items {
			dst = appendTyped(dst, &v.Items[i])
		}
	case v.Type != ReplyNull:
		dst = appendString(dst, v.Text)
	}
	return dst
}

func (r *frameReader) reply(depth int) (v Reply) {
	switch v.Type = data.ReplyType(r.byte()); {
	case v.Type > data.ReplySet || depth > data.MaxDepth:
		r.fail()
	case v.Type == ReplyInt:
		v.Int = r.varint()
	case v.HasItems():
		n := r.count(len(r.b))
		for v.Items = slices.Grow(v.Items, min(n, 16)); n > 0 && !r.bad; n-- {
			v.Items = append(v.Items, r.reply(depth+1))
		}
	case v.Type != ReplyNull:
		v.Text = string(r.bytes(fsm.MaxState))
	}
	return v
}
