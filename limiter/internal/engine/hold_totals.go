package engine

import (
	"encoding/binary"
	"slices"
	"sort"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/mutant"
)

// Expiry is not an event, so the units held on a limit cannot be a single counter. They are
// a two-level tree ordered by expiry. The root, a record of the limit's key, holds the
// latest spans and the total of each page of earlier ones. Reading the live total, or
// changing one hold, touches the root and about one page.

// MaxHolds is the most live holds on one limit.
const MaxHolds = 100_000

const (
	pageSpans = 128 // a longer page, or tail of the root, is split
	spanSize  = 24
)

// span sums the holds that expire at one time, or those of the page that ends at that time.
type span struct{ until, units, holds int64 }

// spans is a list ordered by time, in its stored form.
type spans []byte

func (s spans) len() int { return len(s) / spanSize }

func (s spans) at(i int) span {
	b, le := s[i*spanSize:][:spanSize], binary.LittleEndian
	return span{int64(le.Uint64(b)), int64(le.Uint64(b[8:])), int64(le.Uint64(b[16:]))}
}

// index is that of the first span that ends at t or later.
func (s spans) index(t int64) int {
	return sort.Search(s.len(), func(i int) bool { return s.at(i).until >= t })
}

func (s spans) from(i int) spans { return s[i*spanSize:] }

// total sums the spans. Its time is that of the last.
func (s spans) total() (sum span) {
	for i := range s.len() {
		x := s.at(i)
		sum = span{x.until, sum.units + x.units, sum.holds + x.holds}
	}
	return sum
}

// add adds x, which may be negative, to the span of its time.
func (s spans) add(x span) spans {
	i := s.index(x.until)
	end := i
	if i < s.len() && s.at(i).until == x.until {
		x, end = span{x.until, x.units + s.at(i).units, x.holds + s.at(i).holds}, i+1
	}
	b, le := make([]byte, 0, spanSize), binary.LittleEndian
	if x.holds > 0 {
		b = le.AppendUint64(le.AppendUint64(le.AppendUint64(b, uint64(x.until)), uint64(x.units)), uint64(x.holds))
	}
	return slices.Replace(s, i*spanSize, end*spanSize, b...)
}

func (x span) negated() span { return span{x.until, -x.units, -x.holds} }

// heldTree is the root of one limit, without what has expired. A round reuses one.
type heldTree struct {
	key         txn.Key
	ident       []byte
	epoch       uint64 // tells this root from an earlier one that was reset; 0: no holds
	pages, tail spans
	page, root  []byte // buffers
}

// mayHold reports whether a namespace may have holds. It spares other users the lookup.
func (r *Round) mayHold(ns uint8) bool { return len(r.holds) > 0 || r.tab.Len(ns+holdSpace) > 0 }

func (r *Round) loadHeld(k txn.Key, ident []byte) *heldTree {
	t := &r.tree
	t.key, t.ident, t.epoch, t.pages, t.tail = k, ident, 0, t.pages[:0], t.tail[:0]
	r.tx.View(k, ident, func(v txn.Value) {
		in := frameReader{b: v.Head}
		t.epoch = in.uint64()
		pages := spans(in.bytes(len(in.b)))
		tail := spans(in.b)
		t.pages = append(t.pages, pages.from(pages.index(r.now+1))...)
		t.tail = append(t.tail, tail.from(tail.index(r.now+1))...)
	})
	return t
}

func (r *Round) pageKey(until int64) txn.Key {
	le := binary.LittleEndian
	return r.tx.Key(r.tree.key.NS+holdSpace, le.AppendUint64(le.AppendUint64(make([]byte, 0, 16), r.tree.epoch), uint64(until)))
}

// readPage is valid until the transaction is used again.
func (r *Round) readPage(until int64) spans {
	b, _, _ := r.tx.Get(r.pageKey(until), pageIdent)
	return b
}

// held sums the live holds under a root. The time is when the first of them expires.
func (r *Round) held(k txn.Key, ident []byte) span {
	if ident == nil || !r.mayHold(k.NS) {
		return span{}
	}
	t := r.loadHeld(k, ident)
	if t.epoch == 0 {
		return span{}
	}
	r.metHold = true
	sum, first := t.tail.total(), t.tail
	if t.pages.len() > 0 {
		first = r.readPage(t.pages.at(0).until)
		first = first.from(first.index(r.now + 1))
		live, later := first.total(), t.pages.from(1).total()
		sum = span{t.pages.at(0).until, sum.units + live.units + later.units, sum.holds + live.holds + later.holds}
	}
	if first.len() > 0 {
		sum.until = first.at(0).until
	}
	if mutant.On("hold-not-counted") {
		sum.units = max(0, sum.units-1)
	}
	return sum
}

// changeHeld adds a hold to the loaded tree, or removes it if x is negative.
func (r *Round) changeHeld(c *Call, x span) {
	t := &r.tree
	if t.epoch == 0 {
		t.epoch = r.newTag()
	}
	if i := t.pages.index(x.until); i == t.pages.len() {
		t.tail = r.splitPage(c, t.tail.add(x))
	} else {
		entry := t.pages.at(i)
		t.page = t.page[:0]
		if i > 0 && t.pages.at(i-1).holds+entry.holds <= pageSpans/2 { // merge small pages
			previous := t.pages.at(i - 1)
			t.page = append(t.page, r.readPage(previous.until)...)
			t.pages = t.pages.add(previous.negated())
			r.writePage(c, previous.until, nil)
		}
		t.page = spans(append(t.page, r.readPage(entry.until)...)).add(x)
		t.pages = t.pages.add(entry.negated())
		r.writePage(c, entry.until, r.splitPage(c, t.page))
	}
	expiry := r.now
	for _, s := range []spans{t.pages, t.tail} {
		if s.len() > 0 {
			expiry = s.at(s.len() - 1).until
		}
	}
	t.root = append(appendBytes(binary.LittleEndian.AppendUint64(t.root[:0], t.epoch), t.pages), t.tail...)
	r.put(c, t.key, t.ident, t.root, expiry)
}

// splitPage moves the front of a long list to a new page and returns the rest.
func (r *Round) splitPage(c *Call, s spans) spans {
	const moved = pageSpans * 3 / 4
	if s.len() <= pageSpans {
		return s
	}
	r.writePage(c, s.at(moved-1).until, s[:moved*spanSize])
	return s[:copy(s, s.from(moved))]
}

func (r *Round) writePage(c *Call, until int64, s spans) {
	if s.len() == 0 {
		r.remove(c, r.pageKey(until), pageIdent)
		return
	}
	sum := s.total()
	r.tree.pages = r.tree.pages.add(span{until, sum.units, sum.holds})
	r.put(c, r.pageKey(until), pageIdent, s, until)
}

// withHolds corrects a verdict on cost, made without holds, for the held units.
func (r *Round) withHolds(v *algo.Verdict, l *algo.Limit, s algo.State, cost int64, held span) {
	if cost > 0 && cost <= l.Burst && v.RetryAfter != algo.Never {
		var all algo.Verdict
		q := algo.Request{Now: r.now, Offset: r.offset, Cost: min(held.units, l.Burst+1-cost) + cost, Legacy: true}
		if l.Apply(&all, &algo.Effect{}, s, &q, r.next); !all.Allowed {
			wait := held.until - r.now
			if all.RetryAfter != algo.Never {
				wait = min(wait, all.RetryAfter)
			}
			v.Allowed, v.RetryAfter = false, max(v.RetryAfter, wait)
		}
	}
	v.Remaining = max(0, v.Remaining-held.units)
}
