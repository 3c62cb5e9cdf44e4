package call

import (
	"encoding/binary"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/store/data"
)

// codec writes and reads the arguments or the answer of one operation. FORMAT.md has the
// layouts. Arguments are checked as if a client had sent them.
type codec struct {
	append func(dst []byte, c *Call) []byte
	read   func(r *frameReader, c *Call)
}

// AppendAnswer appends the answer of a call, as a reply between nodes has it.
func AppendAnswer(dst []byte, c *Call) []byte { return operations[c.Op].answer.append(dst, c) }

// ReadAnswer sets the answer of a call from what AppendAnswer has written, and returns the bytes after it.
func ReadAnswer(c *Call, b []byte) (rest []byte) {
	r := frameReader{b: b}
	operations[c.Op].answer.read(&r, c)
	return r.b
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
		c.Parts = make([]Part, r.count(MaxParts))
		if len(c.Parts) == 0 {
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
		ConcludeParts(c)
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
			p.Ident = r.key()
			p.N = r.varint()
			p.Verdict.ResetAfter = r.varint()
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

var commandArgs = codec{
	func(dst []byte, c *Call) []byte {
		u := c.Body.User
		dst = append(appendList(dst, c.Body.Args), oneIf(u != nil))
		if u == nil {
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
		c.Body.User = u
		c.Owner = Owner(r.uvarint())
		u.May = auth.Permission(r.byte())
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
	dst = append(dst, byte(v.Type))
	switch {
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
	v.Type = data.ReplyType(r.byte())
	switch {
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

func appendParts(dst []byte, c *Call) []byte {
	for i := range c.Parts {
		dst = appendLimited(dst, c.Parts[i].Key, &c.Parts[i].Limit, c.Parts[i].Cost)
	}
	return dst
}

func appendLimited(dst, key []byte, l *algo.Limit, cost int64) []byte {
	return binary.AppendVarint(appendString(appendBytes(dst, key), l.String()), cost)
}

var leaseArgs = codec{
	func(dst []byte, c *Call) []byte {
		return appendVarints(appendString(dst, c.Limit.String()), c.Cost, c.Body.Lease.Max, c.Body.Lease.TTL)
	},
	func(r *frameReader, c *Call) {
		c.Limit, c.Cost = r.limit(), r.varint()
		c.body().Lease = LeaseTerms{Max: r.varint(), TTL: r.varint()}
	},
}

var leaseAnswer = codec{
	func(dst []byte, c *Call) []byte {
		return append(appendVarints(appendVerdict(dst, &c.Verdict), c.At, c.N, c.Body.Lease.Valid), oneIf(c.Repeated))
	},
	func(r *frameReader, c *Call) {
		r.verdict(&c.Verdict)
		c.At = r.varint()
		c.N = r.varint()
		c.Body.Lease.Valid = r.varint()
		c.Repeated = r.byte() == 1
	},
}

var drainArgs = codec{
	func(dst []byte, c *Call) []byte {
		return appendVarints(appendString(dst, c.Limit.String()), c.Cost, c.Body.Pause)
	},
	func(r *frameReader, c *Call) {
		c.Limit, c.Cost = r.limit(), r.varint()
		c.body().Pause = r.varint()
	},
}

var settleArgs = codec{
	func(dst []byte, c *Call) []byte {
		q := &c.Body.Hold
		dst = append(dst, byte(q.Action), byte(q.Outcome), byte(len(q.Costs)))
		for _, cost := range q.Costs {
			dst = binary.AppendVarint(appendString(dst, cost.For), cost.Units)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		q := &c.body().Hold
		c.Body.User = r.user
		q.Action, q.Outcome = Action(r.byte()), Outcome(r.byte())
		for range r.count(MaxParts) {
			q.Costs = append(q.Costs, ActualCost{string(r.key()), r.varint()})
		}
	},
}

var settleAnswer = codec{
	func(dst []byte, c *Call) []byte {
		return append(appendVarints(dst, c.N, c.At), oneIf(c.Body.Hold.Overrun), oneIf(c.Body.Hold.Late))
	},
	func(r *frameReader, c *Call) {
		c.N = r.varint()
		c.At = r.varint()
		c.Body.Hold.Overrun = r.byte() == 1
		c.Body.Hold.Late = r.byte() == 1
	},
}

func (it *Item) append(dst []byte) []byte {
	dst = append(binary.AppendVarint(dst, it.Cost), oneIf(it.Peek), byte(len(it.Attrs)))
	for _, a := range it.Attrs {
		dst = appendBytes(appendBytes(dst, a.Name), a.Value)
	}
	return appendString(dst, it.OwnLimit)
}

var checkArgs = codec{
	func(dst []byte, c *Call) []byte {
		k := c.Body.Check
		dst = append(appendBytes(dst, k.Policy), oneIf(c.Peek), byte(len(k.Items)))
		for i := range k.Items {
			dst = k.Items[i].append(dst)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		c.Body, c.Peek = NewCheck(r.key()), r.byte() == 1
		for range r.count(MaxParts) {
			it := c.Body.Check.AddItem(r.varint())
			it.Peek = r.byte() == 1
			for range r.count(policy.MaxAttributes) {
				it.Attrs = append(it.Attrs, policy.Attr{Name: r.key(), Value: r.key()})
			}
			it.OwnLimit = string(r.key())
		}
	},
}

// recordedFlag shares a byte with Headers. It is set only from fsm.VersionAlways on.
const recordedFlag = 0x80

var checkAnswer = codec{
	func(dst []byte, c *Call) []byte {
		k := c.Body.Check
		dst = append(appendVarints(dst, c.At, k.Version), byte(k.Headers)|oneIf(k.Recorded)*recordedFlag)
		for i := range k.Items {
			x := &k.Items[i].Result
			dst = appendVarints(appendVerdict(dst, &x.Verdict), x.Delay, x.Quota, x.Window, x.Interval)
			dst = appendBytes(appendString(append(dst, byte(x.Reason)), x.Rule), x.Key)
		}
		dst = binary.AppendUvarint(dst, uint64(len(k.Hits)))
		for _, h := range k.Hits {
			dst = appendBytes(append(appendString(dst, h.Rule), byte(h.Mode)), h.Key)
		}
		return dst
	},
	func(r *frameReader, c *Call) {
		k := c.Body.Check
		c.At = r.varint()
		k.Version = r.varint()
		k.Hits = k.Hits[:0]
		headers := r.byte()
		k.Headers, k.Recorded = policy.Headers(headers&^recordedFlag), headers&recordedFlag != 0
		for i := range k.Items {
			x := &k.Items[i].Result
			r.verdict(&x.Verdict)
			x.Delay = r.varint()
			x.Quota = r.varint()
			x.Window = r.varint()
			x.Interval = r.varint()
			x.Reason = policy.Reason(r.byte())
			x.Rule = string(r.key())
			x.Key = r.key()
		}
		for range r.count(len(r.b)) {
			k.Hits = append(k.Hits, Hit{string(r.key()), policy.Mode(r.byte()), r.key()})
		}
		ConcludeCheck(c)
	},
}

// appendSubCalls does not mark the calls as asynchronous: they follow their Exec.
func appendSubCalls(dst []byte, c *Call) []byte { return appendCalls(dst, frameV2, c.Body.Calls) }

func readSubCalls(r *frameReader, c *Call) {
	if r.nested {
		r.fail()
		return
	}
	r.nested = true
	c.Body = &Body{Calls: r.calls(nil)}
	// Like a command that cannot be queued, one unknown call fails the transaction.
	r.nested, r.unknown = false, c.anySub(func(s *Call) bool { return s.meta.Undecodable })
}

func appendSubAnswers(dst []byte, c *Call) []byte {
	return appendAnswers(binary.AppendUvarint(dst, uint64(len(c.Body.Calls))), frameV2, c.Body.Calls)
}

func readSubAnswers(r *frameReader, c *Call) {
	if r.uvarint() != uint64(len(c.Body.Calls)) {
		r.fail()
	}
	r.answers(c.Body.Calls)
}
