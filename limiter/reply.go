package limiter

import (
	"encoding/binary"
	"slices"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/data"
)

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
		c.Body = newCommand()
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
	case v.Type > data.ReplyNullArray || depth > data.MaxDepth:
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
