package engine

import (
	"encoding/binary"

	"limitd/algo"
	"limitd/trace"
)

// Origin is where a decision was made: what a call with Traced is told.
type Origin struct {
	Index uint64 // raft index of the entry that holds its effect, 0: it has none
	Base  uint64 // the batch that it was decided on; 0, as the next three, of an answer from applied state
	Term  uint64
	Round uint64 // counts in the process of the leader
	Seq   uint64 // place in the round, from 0
	Node  string // who decided
}

// trace notes where a call of a round is decided.
func (r *Round) trace(c *Call) {
	if c.Traced {
		c.Origin = &Origin{Base: r.tx.Turn.Base, Term: r.tx.Turn.Term, Round: r.number, Seq: uint64(r.seq), Node: r.e.cfg.Node}
	}
}

// TraceEntry adds the entry that holds what the calls have changed.
func TraceEntry(calls []Call, index uint64) {
	for i := range calls {
		if c := &calls[i]; c.Op == Exec {
			TraceEntry(c.sub(), index)
		} else if c.Origin != nil && c.changes && !c.Repeated {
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

// AppendTraced appends a call as traces have it.
func AppendTraced(dst []trace.Call, c *Call, version uint8) []trace.Call {
	if c.undecodable {
		return dst
	}
	if c.Op == Exec {
		for i := 0; i < len(c.sub()) && c.Status == OK; i++ {
			dst = AppendTraced(dst, &c.Body.Calls[i], version)
		}
		return dst
	}
	x := trace.Call{Tag: c.Tag, Op: operations[c.Op].name, NS: c.NS, Key: trace.Key(c.Key), N: c.N, Status: c.Status.Code()}
	if add := operations[c.Op].trace; add != nil {
		add(&x, c)
	}
	if len(c.ID) > 0 {
		x.ID, x.Repeated, x.Version, x.Paid = trace.Key(c.ID), c.Repeated, version, c.paid
	}
	for _, k := range c.More {
		x.More = append(x.More, trace.Key(k))
	}
	return append(dst, x)
}

func traceTake(x *trace.Call, c *Call) {
	v := &c.Verdict
	x.Algorithm, x.Interval, x.Burst, x.Cost = uint8(c.Limit.Algorithm), c.Limit.Interval, c.Limit.Burst, c.Cost
	x.Allowed, x.Remaining, x.Retry, x.Reset, x.Delay, x.Peek = v.Allowed, v.Remaining, v.RetryAfter, v.ResetAfter, v.Delay, c.Peek
	if c.Limit.Algorithm != algo.Throttle {
		x.Limit = c.Limit.String()
	}
}

func traceCheck(x *trace.Call, c *Call) {
	if c.Status != OK {
		return
	}
	x.Allowed, x.Remaining, x.Policy, x.Report = c.Verdict.Allowed, c.Verdict.Remaining, uint64(c.Body.Check.Version), c.report
	if c.report > 0 {
		x.At = c.At
	}
}

func traceParts(x *trace.Call, c *Call) {
	x.Allowed, x.Retry, x.Peek = c.Verdict.Allowed, c.Verdict.RetryAfter, c.Peek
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
