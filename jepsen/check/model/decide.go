package model

import "limitd/trace"

// Record names a record.
type Record struct {
	NS   uint8
	Key  string // encoded as in the traces
	Kind Identity
}

// View is the state that a call is decided on.
type View interface {
	State(Record) State
	Kinds(ns uint8, key string) []Identity // of the records that the key may have, except CL.THROTTLE's
	Charge(ID) *Charge                     // nil if there is none; it may have expired
}

// Change is what a call writes. It is empty for a flush: the caller must itself remove the records
// and IDs of the flushed namespaces.
type Change struct {
	States  map[Record]State
	Charges map[ID]*Charge
}

func (c *Change) setState(r Record, s State) {
	if c.States == nil {
		c.States = map[Record]State{}
	}
	c.States[r] = s
}

// Decided is the model's decision of a call.
type Decided struct {
	Call   trace.Call // the call with the model's answer
	At     int64      // the time that the reply reports; for a repeat, that of the first call
	Change Change
	Given  int64    // the units that a refund by ID returned
	List   []Listed // the answer to RL.LIST
}

// Decide decides a call at now, as a leader must. idTTL is for how long an ID is stored. It changes
// neither the call nor the view. An error means that the model cannot read the call's limits.
func Decide(c *trace.Call, now, idTTL int64, v View) (Decided, error) {
	d := decider{Decided: Decided{Call: *c, At: now}, now: now, idTTL: idTTL, view: v}
	d.Call.Status = "ok"
	d.Call.Repeated = false
	d.Call.Paid = 0
	var err error
	switch c.Op {
	case "take":
		err = d.take()
	case "takeall":
		err = d.takeAll()
	case "reset", "exists", "type", "ttl":
		d.keyCommand()
	case "list":
		d.List = listRecords(c.NS, c.Key, now, v)
	}
	return d.Decided, err
}

// decider holds the arguments of Decide, and the result that its methods fill in.
type decider struct {
	Decided
	now, idTTL int64
	view       View
}

// take decides a call on one limit.
func (d *decider) take() error {
	c := &d.Call
	l, err := LimitOf(c)
	if err != nil {
		return err
	}
	r := Record{c.NS, c.Key, l.Identity}
	stored := d.storedCharge()
	switch {
	case c.ID != "" && c.Cost < 0:
		d.refundByID(l, r, stored)
	case d.boundBy(stored):
		d.repeatOrRefuse(stored)
	case c.Peek:
		setAnswer(c, l.Peek(d.view.State(r), d.now, c.Cost))
	default:
		t := d.try(l, r, c.Cost)
		setAnswer(c, t.answer)
		if t.answer.Allowed && c.Cost != 0 {
			part := d.commit(t)
			d.storeCharge([]chargedPart{part})
		}
	}
	return nil
}

// attempt is a cost that has been decided on a record, but not yet written.
type attempt struct {
	limit         Limit
	record        Record
	cost          int64
	before, after State
	answer        Answer
}

func (d *decider) try(l Limit, r Record, cost int64) attempt {
	before := d.view.State(r)
	answer, after := l.Take(before, d.now, cost)
	return attempt{limit: l, record: r, cost: cost, before: before, after: after, answer: answer}
}

// commit writes an allowed attempt to d.Change, and returns what an ID must store about it.
func (d *decider) commit(t attempt) chargedPart {
	p := chargedPart{record: t.record, cost: t.cost, at: d.now, expiry: d.now + t.answer.Reset, answer: t.answer}
	if d.Call.ID != "" && d.Call.Version >= trackingVersion {
		p.owner = new(lotOwner)
	}
	if t.limit.Algorithm != Throttle { // CL.THROTTLE has no IDs, and so needs no lots
		t.after.lots = t.limit.updatedLots(t.before, t.after, d.now, t.cost, p.owner)
	}
	d.Change.setState(t.record, t.after)
	return p
}

func setAnswer(c *trace.Call, a Answer) {
	c.Allowed = a.Allowed
	c.Remaining = a.Remaining
	c.Retry = a.Retry
	c.Reset = a.Reset
	c.Delay = a.Delay
}

// keyCommand decides DEL, EXISTS, TYPE or TTL, which concern all records of their keys. A key exists
// for as long as any of its records. The answer is the TTL, or else the number of keys that exist.
func (d *decider) keyCommand() {
	const ttlOfMissingKey = -2
	c := &d.Call
	var existing, longestTTL int64
	deleted := map[string]bool{}
	for _, key := range append([]string{c.Key}, c.More...) {
		if deleted[key] {
			continue // DEL counts a repeated key once, whereas EXISTS counts it each time
		}
		var ttl int64
		for _, kind := range append([]Identity{throttleIdentity}, d.view.Kinds(c.NS, key)...) {
			r := Record{c.NS, key, kind}
			ttl = max(ttl, kind.Left(d.view.State(r), d.now))
			if c.Op == "reset" {
				d.Change.setState(r, State{})
				deleted[key] = true
			}
		}
		if ttl > 0 {
			existing++
		}
		longestTTL = max(longestTTL, ttl)
	}
	switch {
	case c.Op != "ttl":
		c.N = existing
	case existing == 0:
		c.N = ttlOfMissingKey
	default:
		c.N = longestTTL
	}
}
