package counter

import (
	"errors"
	"time"

	"limitd/algo"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Nothing is written when a hold expires, so the units held on a limit cannot be a single counter.
// They are a two-level tree ordered by expiry. The root, a record of the limit's key, holds the
// latest spans and the total of each page of earlier ones. Reading the live total, or
// changing one hold, touches the root and about one page.

// MaxHolds is the most live holds on one limit.
const MaxHolds = 100_000

var ErrHoldsFull = errors.New("the limit has as many holds as it may")

// PageSpans is the length above which a page, or the tail of the root, is split.
const PageSpans = 128

// heldTree is the root of one limit, without what has expired. Counters reuses one.
type heldTree struct {
	key         txn.Key
	subkey      []byte
	epoch       uint64 // tells this root from an earlier one that was reset; 0: no holds
	pages, tail record.Spans
	page, root  []byte // buffers
}

// MayHold reports whether a namespace may have held units. It lets calls skip the lookup where no
// holds are used.
func (c *Counters) MayHold(ns uint8) bool {
	return c.holding || c.tx.Table.Len(ns+record.HoldSpace) > 0
}

// MetHold reports whether anything since Reset has read live holds.
func (c *Counters) MetHold() bool { return c.metHold }

func (c *Counters) loadHeld(k txn.Key, subkey []byte) *heldTree {
	t := &c.tree
	*t = heldTree{key: k, subkey: subkey, pages: t.pages[:0], tail: t.tail[:0], page: t.page, root: t.root}
	c.tx.View(k, subkey, func(v txn.Value) {
		if v.Len() == 0 {
			return
		}
		root, err := record.DecodeHeld(v.Head)
		if err != nil {
			c.tx.Decoded(err)
			return
		}
		t.epoch = root.Epoch
		t.pages = append(t.pages, c.live(root.Pages)...)
		t.tail = append(t.tail, c.live(root.Tail)...)
	})
	return t
}

func (c *Counters) live(s record.Spans) record.Spans { return s.From(s.Index(c.tx.Now + 1)) }

func (c *Counters) pageKey(until int64) txn.Key {
	return c.tx.Key(c.tree.key.NS+record.HoldSpace, record.PageKey(c.tree.epoch, until))
}

// readPage is valid until the transaction is used again.
func (c *Counters) readPage(until int64) record.Spans {
	b, _, _ := c.tx.Get(c.pageKey(until), record.PageSubkey)
	return b
}

// Held sums the live holds under a limit's HeldIdent. The time is when the first of them expires.
func (c *Counters) Held(k txn.Key, subkey []byte) record.Span {
	if subkey == nil || !c.MayHold(k.NS) {
		return record.Span{}
	}
	t := c.loadHeld(k, subkey)
	if t.epoch == 0 {
		return record.Span{}
	}
	c.metHold = true
	sum, first := t.tail.Total(), t.tail
	if t.pages.Len() > 0 {
		first = c.live(c.readPage(t.pages.At(0).Until))
		live, later := first.Total(), t.pages.From(1).Total()
		sum = record.Span{Until: t.pages.At(0).Until, Units: sum.Units + live.Units + later.Units, Holds: sum.Holds + live.Holds + later.Holds}
	}
	if first.Len() > 0 {
		sum.Until = first.At(0).Until
	}
	return sum
}

// Hold sets units aside, until a time, on a limit that has room for them.
func (c *Counters) Hold(class state.Class, k txn.Key, l *algo.Limit, units, until int64) (record.HeldLimit, error) {
	if units == 0 {
		return record.HeldLimit{Limit: *l}, nil
	}
	c.holding = true
	if c.Held(k, l.HeldIdent()).Holds >= MaxHolds {
		return record.HeldLimit{}, ErrHoldsFull
	}
	err := c.changeHeld(class, record.Span{Until: until, Units: units, Holds: 1})
	return record.HeldLimit{Limit: *l, Units: units, Epoch: c.tree.epoch}, err
}

// StillHeld reports whether the limit counts what Hold has set aside. It does not after a reset.
func (c *Counters) StillHeld(k txn.Key, l *record.HeldLimit) bool {
	return c.loadHeld(k, l.HeldIdent()).epoch == l.Epoch
}

// Release frees the units of a live hold that expires at until, if the limit still counts them.
func (c *Counters) Release(k txn.Key, l *record.HeldLimit, until int64) error {
	if !c.StillHeld(k, l) {
		return nil
	}
	return c.changeHeld(state.Unbounded, record.Span{Until: until, Units: -l.Units, Holds: -1})
}

// Renew moves the expiry of units that are still held.
func (c *Counters) Renew(k txn.Key, l *record.HeldLimit, from, to int64) error {
	c.loadHeld(k, l.HeldIdent())
	if err := c.changeHeld(state.Unbounded, record.Span{Until: to, Units: l.Units, Holds: 1}); err != nil {
		return err
	}
	return c.changeHeld(state.Unbounded, record.Span{Until: from, Units: -l.Units, Holds: -1})
}

// changeHeld adds a hold to the loaded tree, or removes it if x is negative.
func (c *Counters) changeHeld(class state.Class, x record.Span) (err error) {
	t := &c.tree
	if t.epoch == 0 {
		t.epoch = c.tx.NewTag()
	}
	if i := t.pages.Index(x.Until); i < t.pages.Len() {
		err = c.changePage(class, i, x)
	} else {
		t.tail, err = c.splitPage(class, t.tail.Add(x))
	}
	if err != nil {
		return err
	}
	expiry := c.tx.Now
	for _, s := range []record.Spans{t.pages, t.tail} {
		if s.Len() > 0 {
			expiry = s.At(s.Len() - 1).Until
		}
	}
	t.root = (&record.Held{Epoch: t.epoch, Pages: t.pages, Tail: t.tail}).Append(t.root[:0])
	return c.tx.Store(class, t.key, t.subkey, t.root, expiry)
}

// changePage adds x to the i-th page, and merges that with the one before if both are small.
func (c *Counters) changePage(class state.Class, i int, x record.Span) error {
	t := &c.tree
	entry := t.pages.At(i)
	t.page = t.page[:0]
	if i > 0 && t.pages.At(i-1).Holds+entry.Holds <= PageSpans/2 {
		previous := t.pages.At(i - 1)
		t.page = append(t.page, c.readPage(previous.Until)...)
		t.pages = t.pages.Add(previous.Negated())
		if err := c.writePage(class, previous.Until, nil); err != nil {
			return err
		}
	}
	t.page = record.Spans(append(t.page, c.readPage(entry.Until)...)).Add(x)
	t.pages = t.pages.Add(entry.Negated())
	rest, err := c.splitPage(class, t.page)
	if err != nil {
		return err
	}
	return c.writePage(class, entry.Until, rest)
}

// splitPage moves the front of a long list to a new page and returns the rest.
func (c *Counters) splitPage(class state.Class, s record.Spans) (record.Spans, error) {
	const moved = PageSpans * 3 / 4
	if s.Len() <= PageSpans {
		return s, nil
	}
	err := c.writePage(class, s.At(moved-1).Until, s.Before(moved))
	return s[:copy(s, s.From(moved))], err
}

func (c *Counters) writePage(class state.Class, until int64, s record.Spans) error {
	if s.Len() == 0 {
		return c.tx.Remove(c.pageKey(until), record.PageSubkey)
	}
	sum := s.Total()
	c.tree.pages = c.tree.pages.Add(record.Span{Until: until, Units: sum.Units, Holds: sum.Holds})
	return c.tx.Store(class, c.pageKey(until), record.PageSubkey, s, until)
}

// WaitForHold returns how long a caller should wait for units that are held until a time. It is at most a second,
// because most holds are settled long before they expire, and clients sleep for as long as they are told.
func (c *Counters) WaitForHold(until int64) int64 {
	return min(max(0, until-c.tx.Now), int64(time.Second))
}

// withHolds corrects a verdict on cost, made without holds, for the held units.
func (c *Counters) withHolds(v *algo.Verdict, l *algo.Limit, s algo.State, cost int64, held record.Span) {
	v.Remaining = max(0, v.Remaining-held.Units)
	if cost <= 0 || cost > l.Burst || v.RetryAfter == algo.Never {
		return
	}
	var all algo.Verdict
	q := algo.Request{Now: c.tx.Now, Offset: c.tx.Offset, Cost: min(held.Units, l.Burst+1-cost) + cost, Legacy: true}
	l.Apply(&all, &algo.Effect{}, s, &q, c.tx.Scratch)
	if all.Allowed {
		return
	}
	wait := c.WaitForHold(held.Until)
	if all.RetryAfter != algo.Never {
		wait = min(wait, all.RetryAfter)
	}
	v.Allowed = false
	v.RetryAfter = max(v.RetryAfter, wait)
}
