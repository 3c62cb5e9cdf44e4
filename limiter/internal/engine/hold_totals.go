package engine

import (
	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/mutant"
)

// Expiry is not an event, so the units held on a limit cannot be a single counter. They are
// a two-level tree ordered by expiry. The root, a record of the limit's key, holds the
// latest spans and the total of each page of earlier ones. Reading the live total, or
// changing one hold, touches the root and about one page.

// MaxHolds is the most live holds on one limit.
const MaxHolds = 100_000

const pageSpans = 128 // a longer page, or tail of the root, is split

// heldTree is the root of one limit, without what has expired. A round reuses one.
type heldTree struct {
	key         txn.Key
	ident       []byte
	epoch       uint64 // tells this root from an earlier one that was reset; 0: no holds
	pages, tail record.Spans
	page, root  []byte // buffers
}

// mayHold reports whether a namespace may have holds. It spares other users the lookup.
func (r *Round) mayHold(ns uint8) bool { return len(r.holds) > 0 || r.tab.Len(ns+record.HoldSpace) > 0 }

func (r *Round) loadHeld(k txn.Key, ident []byte) *heldTree {
	t := &r.tree
	t.key, t.ident, t.epoch, t.pages, t.tail = k, ident, 0, t.pages[:0], t.tail[:0]
	r.tx.View(k, ident, func(v txn.Value) {
		if v.Len() == 0 {
			return
		}
		root, err := record.DecodeHeld(v.Head)
		if r.decoded(err); err != nil {
			return
		}
		pages, tail := root.Pages, root.Tail
		t.epoch = root.Epoch
		t.pages = append(t.pages, pages.From(pages.Index(r.now+1))...)
		t.tail = append(t.tail, tail.From(tail.Index(r.now+1))...)
	})
	return t
}

func (r *Round) pageKey(until int64) txn.Key {
	return r.tx.Key(r.tree.key.NS+record.HoldSpace, record.PageKey(r.tree.epoch, until))
}

// readPage is valid until the transaction is used again.
func (r *Round) readPage(until int64) record.Spans {
	b, _, _ := r.tx.Get(r.pageKey(until), record.PageSubkey)
	return b
}

// held sums the live holds under a root. The time is when the first of them expires.
func (r *Round) held(k txn.Key, ident []byte) record.Span {
	if ident == nil || !r.mayHold(k.NS) {
		return record.Span{}
	}
	t := r.loadHeld(k, ident)
	if t.epoch == 0 {
		return record.Span{}
	}
	r.metHold = true
	sum, first := t.tail.Total(), t.tail
	if t.pages.Len() > 0 {
		first = r.readPage(t.pages.At(0).Until)
		first = first.From(first.Index(r.now + 1))
		live, later := first.Total(), t.pages.From(1).Total()
		sum = record.Span{Until: t.pages.At(0).Until, Units: sum.Units + live.Units + later.Units, Holds: sum.Holds + live.Holds + later.Holds}
	}
	if first.Len() > 0 {
		sum.Until = first.At(0).Until
	}
	if mutant.On("hold-not-counted") {
		sum.Units = max(0, sum.Units-1)
	}
	return sum
}

// changeHeld adds a hold to the loaded tree, or removes it if x is negative.
func (r *Round) changeHeld(c *Call, x record.Span) {
	t := &r.tree
	if t.epoch == 0 {
		t.epoch = r.newTag()
	}
	if i := t.pages.Index(x.Until); i == t.pages.Len() {
		t.tail = r.splitPage(c, t.tail.Add(x))
	} else {
		entry := t.pages.At(i)
		t.page = t.page[:0]
		if i > 0 && t.pages.At(i-1).Holds+entry.Holds <= pageSpans/2 { // merge small pages
			previous := t.pages.At(i - 1)
			t.page = append(t.page, r.readPage(previous.Until)...)
			t.pages = t.pages.Add(previous.Negated())
			r.writePage(c, previous.Until, nil)
		}
		t.page = record.Spans(append(t.page, r.readPage(entry.Until)...)).Add(x)
		t.pages = t.pages.Add(entry.Negated())
		r.writePage(c, entry.Until, r.splitPage(c, t.page))
	}
	expiry := r.now
	for _, s := range []record.Spans{t.pages, t.tail} {
		if s.Len() > 0 {
			expiry = s.At(s.Len() - 1).Until
		}
	}
	t.root = (&record.Held{Epoch: t.epoch, Pages: t.pages, Tail: t.tail}).Append(t.root[:0])
	r.put(c, t.key, t.ident, t.root, expiry)
}

// splitPage moves the front of a long list to a new page and returns the rest.
func (r *Round) splitPage(c *Call, s record.Spans) record.Spans {
	const moved = pageSpans * 3 / 4
	if s.Len() <= pageSpans {
		return s
	}
	r.writePage(c, s.At(moved-1).Until, s.Before(moved))
	return s[:copy(s, s.From(moved))]
}

func (r *Round) writePage(c *Call, until int64, s record.Spans) {
	if s.Len() == 0 {
		r.remove(c, r.pageKey(until), record.PageSubkey)
		return
	}
	sum := s.Total()
	r.tree.pages = r.tree.pages.Add(record.Span{Until: until, Units: sum.Units, Holds: sum.Holds})
	r.put(c, r.pageKey(until), record.PageSubkey, s, until)
}

// withHolds corrects a verdict on cost, made without holds, for the held units.
func (r *Round) withHolds(v *algo.Verdict, l *algo.Limit, s algo.State, cost int64, held record.Span) {
	if cost > 0 && cost <= l.Burst && v.RetryAfter != algo.Never {
		var all algo.Verdict
		q := algo.Request{Now: r.now, Offset: r.offset, Cost: min(held.Units, l.Burst+1-cost) + cost, Legacy: true}
		if l.Apply(&all, &algo.Effect{}, s, &q, r.next); !all.Allowed {
			wait := held.Until - r.now
			if all.RetryAfter != algo.Never {
				wait = min(wait, all.RetryAfter)
			}
			v.Allowed, v.RetryAfter = false, max(v.RetryAfter, wait)
		}
	}
	v.Remaining = max(0, v.Remaining-held.Units)
}
