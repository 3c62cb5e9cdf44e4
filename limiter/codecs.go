package limiter

import (
	"encoding/binary"

	"limitd/algo"
	"limitd/fsm"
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
