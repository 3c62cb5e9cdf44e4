package event

import (
	"slices"

	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
)

// keptCursors bounds the cursors. A cursor outlives its webhook's configuration, because a leader
// that lacks the webhook may only be the last to be restarted. Opening a new one therefore drops
// the one that no leader has opened for longest.
const keptCursors = 64

// OpenCursors replies with the cursor of each webhook, and creates the missing ones.
func (f Feed) OpenCursors(q *request.OpenCursors) (call.Reply, error) {
	reply := data.Array()
	var opened []string
	for _, start := range q.Cursors {
		cursor, found, err := f.cursor(start.Webhook)
		if err == nil && !found {
			cursor.After = f.lastBefore(start.Position)
			err = f.putCursor(start.Webhook, cursor)
		}
		if err != nil {
			return call.Reply{}, err
		}
		reply.Items = append(reply.Items, data.Int(cursor.After))
		opened = append(opened, start.Webhook)
	}
	return reply, f.keepCursors(opened)
}

// keepCursors moves the names to the front of the list of cursors, and drops those past its bound.
func (f Feed) keepCursors(opened []string) error {
	b, _, _ := f.tx.Get(f.headKey(), record.CursorSubkey)
	stored, err := record.DecodeCursorNames(b)
	if err != nil {
		return err
	}
	kept := record.CursorNames(slices.Clone(opened))
	for _, name := range stored {
		if slices.Contains(opened, name) {
			continue
		}
		if len(kept) < keptCursors {
			kept = append(kept, name)
		} else if err := f.tx.Remove(f.cursorKey(name), record.CursorSubkey); err != nil {
			return err
		}
	}
	return f.put(f.headKey(), record.CursorSubkey, kept.Append(nil))
}

// SaveCursors moves opened cursors forward. It never moves one back, because a former leader's
// request may arrive late.
func (f Feed) SaveCursors(q *request.SaveCursors) error {
	for _, reached := range q.Cursors {
		cursor, found, err := f.cursor(reached.Webhook)
		if err == nil && found && reached.Position > cursor.After {
			err = f.putCursor(reached.Webhook, record.Cursor{After: reached.Position})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f Feed) cursorKey(name string) txn.Key { return f.tx.Key(record.EventSpace, []byte(name)) }

func (f Feed) cursor(name string) (cursor record.Cursor, found bool, err error) {
	b, _, found := f.tx.Get(f.cursorKey(name), record.CursorSubkey)
	if found {
		cursor, err = record.DecodeCursor(b)
	}
	return cursor, found, err
}

func (f Feed) putCursor(name string, cursor record.Cursor) error {
	return f.put(f.cursorKey(name), record.CursorSubkey, cursor.Append(nil))
}

// lastBefore returns the ID that precedes all retained events from a cluster time on.
func (f Feed) lastBefore(since int64) int64 {
	head := f.head()
	before := head.Last
	for class, ring := range head.Rings {
		n := f.search(class, ring.Written, func(e record.Event) bool { return e.At >= since })
		if n < ring.Written {
			before = min(before, f.at(class, n).ID-1)
		}
	}
	return before
}
