package engine

import (
	"fmt"
	"slices"
	"sort"
	"strconv"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/limiter/internal/record"
)

// A webhook's cursor outlives its configuration, because a leader that lacks the webhook may
// only be the last to be restarted. Cursors are bounded by number instead: opening a new one
// drops the one that no leader has opened for longest.

// Limits of webhooks.
const (
	MaxWebhooks = 16 // of a node
	keptCursors = 64
)

// The commands by which the leader's webhooks keep their cursors. Both take pairs of a name and a number.
const (
	// CommandOpenCursors replies with the cursor of each name. A missing one is created before the
	// first event at or after the cluster time that is given.
	CommandOpenCursors = "webhook.open"
	// CommandSaveCursors moves cursors forward to the given event IDs.
	CommandSaveCursors = "webhook.save"
)

// With a permission in their rows, they are ordinary writes: unlike administration, they are no barrier.
func init() {
	commands[CommandOpenCursors] = &command{since: fsm.VersionLedger, args: 2, needs: auth.MayAdmin, run: fallible((*Round).openCursors)}
	commands[CommandSaveCursors] = &command{since: fsm.VersionLedger, args: 2, needs: auth.MayAdmin, run: fallible((*Round).saveCursors)}
}

// EventClass returns the class in which events of a type are retained.
func EventClass(eventType string) string { return eventClasses[classOf(eventType)] }

// cursorArgs splits the pairs of a command.
func cursorArgs(args [][]byte) (names []string, numbers []int64, err error) {
	if len(args)%2 != 0 || len(args) > 2*MaxWebhooks {
		return nil, nil, fmt.Errorf("expected 1 to %d pairs of a webhook's name and a number", MaxWebhooks)
	}
	for pair := range slices.Chunk(args, 2) {
		name := string(pair[0])
		n, err := strconv.ParseInt(string(pair[1]), 10, 64)
		if err != nil || name == "" || len(name) > 64 {
			return nil, nil, fmt.Errorf("%.64q %.24q is not a webhook's name and a number", name, pair[1])
		}
		names, numbers = append(names, name), append(numbers, n)
	}
	return names, numbers, nil
}

func (r *Round) openCursors(c *Call, args [][]byte) (Reply, error) {
	names, since, err := cursorArgs(args)
	if err != nil {
		return Reply{}, err
	}
	reply := Reply{Type: ReplyArray}
	for i, name := range names {
		cursor, found, err := r.cursor(name)
		if err != nil {
			return Reply{}, err
		}
		if !found {
			cursor.After = r.lastEventBefore(since[i])
			r.putCursor(c, name, cursor)
		}
		reply.Items = append(reply.Items, Reply{Type: ReplyInt, Int: cursor.After})
	}
	return reply, r.keepCursors(c, names)
}

// keepCursors moves the names to the front of the list, and drops the cursors past its bound.
func (r *Round) keepCursors(c *Call, opened []string) error {
	list := r.tx.Key(record.EventSpace, nil)
	b, _, _ := r.tx.Get(list, record.CursorSubkey)
	stored, err := record.DecodeCursorNames(b)
	if err != nil {
		return err
	}
	kept := record.CursorNames(slices.Clone(opened))
	for _, name := range stored {
		switch {
		case slices.Contains(opened, name):
		case len(kept) < keptCursors:
			kept = append(kept, name)
		default:
			r.remove(c, r.tx.Key(record.EventSpace, []byte(name)), record.CursorSubkey)
		}
	}
	r.put(c, list, record.CursorSubkey, kept.Append(nil), record.Forever)
	return nil
}

// saveCursors never moves a cursor back, because a former leader's save may arrive late.
func (r *Round) saveCursors(c *Call, args [][]byte) (Reply, error) {
	names, ids, err := cursorArgs(args)
	if err != nil {
		return Reply{}, err
	}
	for i, name := range names {
		cursor, found, err := r.cursor(name)
		if err != nil {
			return Reply{}, err
		}
		if found && ids[i] > cursor.After {
			r.putCursor(c, name, record.Cursor{After: ids[i]})
		}
	}
	return Reply{Type: ReplyStatus, Text: "OK"}, nil
}

func (r *Round) cursor(name string) (cursor record.Cursor, found bool, err error) {
	b, _, found := r.tx.Get(r.tx.Key(record.EventSpace, []byte(name)), record.CursorSubkey)
	if found {
		cursor, err = record.DecodeCursor(b)
	}
	return cursor, found, err
}

func (r *Round) putCursor(c *Call, name string, cursor record.Cursor) {
	r.put(c, r.tx.Key(record.EventSpace, []byte(name)), record.CursorSubkey, cursor.Append(nil), record.Forever)
}

// lastEventBefore returns the ID that precedes all retained events from a cluster time on.
func (r *Round) lastEventBefore(since int64) int64 {
	f := r.feed()
	before := f.Last
	for class, ring := range f.Rings {
		first := max(0, ring.Written-KeptEvents)
		n := first + int64(sort.Search(int(ring.Written-first), func(i int) bool {
			return r.eventAt(class, first+int64(i)).At >= since
		}))
		if n < ring.Written {
			before = min(before, r.eventAt(class, n).ID-1)
		}
	}
	return before
}
