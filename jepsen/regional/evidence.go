package regional

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"slices"

	"limitd/trace"
)

// never is the index of an entry that does not exist.
const never = math.MaxUint64

// admission is a check that a non-voter has admitted, or the leader in an entry that took effect.
type admission struct {
	*Op
	row  *trace.Row
	call *trace.Call

	at      int64  // cluster time, as the deciding node had it
	index   uint64 // of the entry that records it
	arrival int64  // a cluster time at or before that
	charged bool   // it is recorded, and is the first under its ID
	tied    bool   // its entry has another admission under its ID, and either may be the first
	crashed bool   // it was unconfirmed at the last admission of a process that crashed
}

func (a *admission) local() bool  { return a.call.Report > 0 }
func (a *admission) terms() terms { return termsOf(a.call.Policy) }

func (a *admission) String() string {
	return fmt.Sprintf("call %d (%s, u=%s, cost %d, version %d, at %d, report %d of %s)",
		a.Tag, a.Policy, a.User, a.Cost, a.call.Policy, a.at, a.call.Report, a.Node)
}

type key struct{ policy, user string }

// Evidence joins a history with the traces, by tags.
type Evidence struct {
	History
	rows     []trace.Row
	entries  map[uint64]*trace.Row   // by index: the first row of each entry that took effect
	decided  map[uint64][]*trace.Row // by tag: rounds and local answers
	indexOf  map[string]uint64       // by digest
	all      []*admission            // by index
	byKey    map[key][]*admission
	streams  map[string][]*admission // the local ones of each process, by number
	untraced bool                    // a process was killed between a report and its row
}

// Join prepares the evidence for the [Checkers].
func Join(h History, rows []trace.Row) *Evidence {
	e := &Evidence{History: h, rows: rows, entries: map[uint64]*trace.Row{}, decided: map[uint64][]*trace.Row{},
		indexOf: map[string]uint64{}, byKey: map[key][]*admission{}, streams: map[string][]*admission{}}
	slices.SortStableFunc(e.Ops, func(a, b Op) int { return cmp.Compare(a.Sent, b.Sent) })
	slices.SortStableFunc(rows, func(a, b trace.Row) int { return cmp.Compare(a.Boot, b.Boot) })
	for i := range rows {
		r := &rows[i]
		if r.Kind == trace.Applied && r.Outcome == "applied" && e.entries[r.Index] == nil {
			e.entries[r.Index], e.indexOf[r.Digest] = r, r.Index
		}
		for _, c := range r.Calls {
			e.decided[c.Tag] = append(e.decided[c.Tag], r)
		}
	}
	for i := range e.Ops {
		if e.Ops[i].Kind == kindCheck {
			e.admit(&e.Ops[i])
		}
	}
	for name := range e.streams {
		e.follow(name)
	}
	slices.SortStableFunc(e.all, func(a, b *admission) int { return cmp.Compare(a.index, b.index) })
	first := map[string]*admission{}
	for _, a := range e.all {
		b := first[a.ID]
		a.charged = a.index != never && b == nil
		if b != nil && b.index == a.index && a.index != never {
			a.tied, b.tied = true, true
		}
		if b == nil && a.ID != "" {
			first[a.ID] = a
		}
		e.byKey[key{a.Policy, a.User}] = append(e.byKey[key{a.Policy, a.User}], a)
	}
	return e
}

func callOf(r *trace.Row, tag uint64) *trace.Call {
	return &r.Calls[slices.IndexFunc(r.Calls, func(c trace.Call) bool { return c.Tag == tag })]
}

func (e *Evidence) admit(o *Op) {
	for _, r := range e.decided[o.Tag] {
		c := callOf(r, o.Tag)
		a := &admission{Op: o, row: r, call: c, at: cmp.Or(c.At, r.At), index: cmp.Or(e.indexOf[r.Digest], never)}
		a.arrival = a.at
		if a.local() {
			e.streams[r.Stream] = append(e.streams[r.Stream], a)
		}
		if a.local() || c.Allowed && !c.Repeated && a.index != never {
			e.all = append(e.all, a)
		}
	}
}

// follow finds the entries that record a stream's reports. They store the last number, as
// limiter/FORMAT.md describes.
func (e *Evidence) follow(name string) {
	stream := e.streams[name]
	slices.SortFunc(stream, func(a, b *admission) int { return cmp.Compare(a.call.Report, b.call.Report) })
	var recorded, traced uint64
	for _, r := range e.entries {
		for _, x := range r.Effects {
			if x.NS != 255 || x.Key != name {
				continue
			}
			state, _ := hex.DecodeString(x.State)
			if len(state) != 8 {
				continue
			}
			last := binary.LittleEndian.Uint64(state)
			recorded = max(recorded, last)
			for _, a := range stream {
				if a.call.Report <= last && r.Index < a.index {
					a.index = r.Index
				}
			}
		}
	}
	last := stream[len(stream)-1]
	crashed := e.endOf(last) == kindCrash
	for _, a := range stream {
		a.crashed = crashed && a.index > last.row.Upto
		if a.index == never {
			continue
		}
		traced++
		before := e.entries[e.entries[a.index].Base]
		if before != nil && a.Policy != "fixed" {
			a.arrival = max(a.at, before.T)
		}
	}
	e.untraced = e.untraced || crashed && recorded > traced
}

// endOf says how the process of a local admission ended, if it did.
func (e *Evidence) endOf(a *admission) string {
	for _, o := range e.Ops {
		if (o.Kind == kindCrash || o.Kind == kindStop) && o.Node == a.Node && o.Done >= a.row.Boot {
			return o.Kind
		}
	}
	return ""
}

// locals calls f for each local admission, with those of its process that were certainly
// unconfirmed once it was made, including itself.
func (e *Evidence) locals(f func(a *admission, unconfirmed []*admission)) {
	for _, stream := range e.streams {
		for i, a := range stream {
			first := i
			for first > 0 && stream[first-1].index > a.row.Upto {
				first--
			}
			f(a, stream[first:i+1])
		}
	}
}

// afterLocals calls f for each operation, with the earlier local admissions of its connection.
func (e *Evidence) afterLocals(f func(o *Op, earlier []*admission)) {
	byTag, byConn := map[uint64]*admission{}, map[uint64][]*admission{}
	e.locals(func(a *admission, _ []*admission) { byTag[a.Tag] = a })
	for i := range e.Ops {
		o := &e.Ops[i]
		f(o, byConn[o.Conn])
		if byTag[o.Tag] != nil {
			byConn[o.Conn] = append(byConn[o.Conn], byTag[o.Tag])
		}
	}
}

// known returns the charges on a's limit that the entries up to an index have recorded. A bucket
// promises nothing about those under another burst.
func (e *Evidence) known(a *admission, index uint64) (charges []charge) {
	for _, b := range e.byKey[key{a.Policy, a.User}] {
		if b.charged && !b.tied && b.index <= index && (a.Policy != "gcra" || b.call.Policy == a.call.Policy) {
			charges = append(charges, charge{b.arrival, b.Cost})
		}
	}
	return charges
}
