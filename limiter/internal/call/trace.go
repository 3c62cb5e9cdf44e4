package call

import (
	"encoding/binary"

	"limitd/algo"
	"limitd/trace"
)

// Origin says where a call with Traced was decided. A local answer has only Node.
type Origin struct {
	Index uint64 // of the Raft entry that holds its effects; 0: it has none
	Base  uint64 // the base index of its round: the last entry that had taken effect
	Term  uint64
	Round uint64 // the round's number in the leader's process
	Seq   uint64 // its place in the round, from 0
	Node  string // that decided it
}

// TraceEntry sets Origin.Index of the traced calls whose effects an entry holds.
func TraceEntry(calls []Call, index uint64) {
	for i := range calls {
		if c := &calls[i]; c.Op == Exec {
			TraceEntry(SubCalls(c), index)
		} else if c.Origin != nil && c.meta.Changes && !c.Repeated {
			c.Origin.Index = index
		}
	}
}

func appendOrigin(dst []byte, c *Call) []byte {
	o := c.Origin
	if o == nil {
		o = &Origin{}
	}
	for _, n := range [...]uint64{o.Index, o.Base, o.Term, o.Round, o.Seq} {
		dst = binary.AppendUvarint(dst, n)
	}
	return append(appendString(dst, o.Node), oneIf(c.Repeated))
}

func (r *frameReader) origin(c *Call) {
	c.Origin = &Origin{Index: r.uvarint(), Base: r.uvarint(), Term: r.uvarint(), Round: r.uvarint(), Seq: r.uvarint()}
	c.Origin.Node = string(r.key())
	c.Repeated = r.byte() == 1
}

// AppendTraced appends the trace record of a call, or one for each call of an Exec.
func AppendTraced(dst []trace.Call, c *Call, version uint8) []trace.Call {
	if c.meta.Undecodable {
		return dst
	}
	if c.Op == Exec {
		for i := 0; i < len(SubCalls(c)) && c.Status == OK; i++ {
			dst = AppendTraced(dst, &c.Body.Calls[i], version)
		}
		return dst
	}
	x := trace.Call{Tag: c.Tag, Op: operations[c.Op].name, NS: c.NS, Key: trace.Key(c.Key), N: c.N, Status: c.Status.Code()}
	if add := operations[c.Op].trace; add != nil {
		add(&x, c)
	}
	if len(c.ID) > 0 {
		x.ID = trace.Key(c.ID)
		x.Repeated = c.Repeated
		x.Version = version
		x.Paid = c.meta.Paid
	}
	for _, k := range c.More {
		x.More = append(x.More, trace.Key(k))
	}
	return append(dst, x)
}

func traceTake(x *trace.Call, c *Call) {
	v := &c.Verdict
	x.Algorithm = uint8(c.Limit.Algorithm)
	x.Interval = c.Limit.Interval
	x.Burst = c.Limit.Burst
	x.Cost = c.Cost
	x.Allowed = v.Allowed
	x.Remaining = v.Remaining
	x.Retry = v.RetryAfter
	x.Reset = v.ResetAfter
	x.Delay = v.Delay
	x.Peek = c.Peek
	if c.Limit.Algorithm != algo.Throttle {
		x.Limit = c.Limit.String()
	}
}

func traceCheck(x *trace.Call, c *Call) {
	if c.Status != OK {
		return
	}
	x.Allowed = c.Verdict.Allowed
	x.Remaining = c.Verdict.Remaining
	x.Policy = uint64(c.Body.Check.Version)
	x.Report = c.meta.Report
	if c.meta.Report > 0 {
		x.At = c.At
	}
}

func traceParts(x *trace.Call, c *Call) {
	x.Allowed = c.Verdict.Allowed
	x.Retry = c.Verdict.RetryAfter
	x.Peek = c.Peek
	for i := range c.Parts {
		p := &c.Parts[i]
		v := &p.Verdict
		x.Parts = append(x.Parts, trace.Part{
			Key: trace.Key(p.Key), Limit: p.Limit.String(), Cost: p.Cost,
			Allowed: v.Allowed, Remaining: v.Remaining, Retry: v.RetryAfter, Reset: v.ResetAfter, Delay: v.Delay,
		})
	}
	if c.Reserves() {
		x.Op = "reserve"
	}
}
