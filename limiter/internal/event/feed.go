// Package event keeps the event feed: blocks, thresholds and administrative changes, in order.
//
// An event is written in the entry of its cause. The feed is read in a round, so a page shows one
// consistent state. FLUSHALL keeps it.
//
// # Terms
//
//   - Events have one sequence of IDs, but each belongs to one of three classes: administration,
//     blocks, and thresholds.
//   - Each class is stored in its own ring of [Kept] slots, so that a flood of one class cannot
//     push out another.
//   - A cursor is the ID of the last event that a webhook has passed.
package event

import (
	"slices"
	"sort"
	"time"

	"limitd/fsm"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Kept is how many events of each class are stored.
const Kept = 10_000

// The types of events. A block has its own class, the next two share one, and the others are
// administration.
const (
	Block          = "block"     // Value: how many blocks the key has had in a row
	Threshold      = "threshold" // Value: the share, in percent
	Low            = "low"       // Value: the mark, in units
	Policy         = "policy"    // Value: the version
	Override       = "override"
	OverrideDelete = "override-delete"
	Ban            = "ban"
	Unban          = "unban"
	Credit         = "credit"        // Value: the units
	CreditRevoke   = "credit-revoke" // Value: the units taken back
	Reset          = "reset"
	HoldCancel     = "hold-cancel"
	Adjust         = "adjust" // Value: the units
	Purge          = "purge"
)

var classes = [record.Classes]string{"admin", Block, Threshold}

func classOf(eventType string) int {
	if eventType == Low {
		eventType = Threshold
	}
	return max(0, slices.Index(classes[:], eventType))
}

// Class returns the class in which events of a type are retained.
func Class(eventType string) string { return classes[classOf(eventType)] }

// Event is an entry of the feed.
type Event struct {
	ID     int64     `json:"id"`
	Time   time.Time `json:"time"`
	Type   string    `json:"type"`
	Policy string    `json:"policy"` // empty for the document, and * for a ban under all policies
	Rule   string    `json:"rule"`
	Key    string    `json:"key"`
	Value  int64     `json:"value"`
	Detail string    `json:"detail"` // for people
	User   string    `json:"user"`
	Note   string    `json:"note"`
}

// Feed is the event feed in a transaction.
type Feed struct{ tx *state.Tx }

// New returns the feed of tx.
func New(tx *state.Tx) Feed { return Feed{tx} }

// headKey has the records that describe the whole feed.
func (f Feed) headKey() txn.Key { return f.tx.Key(record.EventSpace, nil) }

func (f Feed) head() record.Feed {
	head, _ := state.Load(f.tx, f.headKey(), record.EventSubkey, record.DecodeFeed)
	return head
}

// Last is the ID of the newest event.
func (f Feed) Last() int64 { return f.head().Last }

// slot is the key of the n-th event of a class.
func (f Feed) slot(class int, n int64) txn.Key {
	return f.tx.Key(record.EventSpace, record.EventKey(class, uint16(n%Kept)))
}

// at returns the n-th event of a class. It is valid until the transaction is used again.
func (f Feed) at(class int, n int64) record.Event {
	e, _ := state.Load(f.tx, f.slot(class, n), record.EventSubkey, record.DecodeEvent)
	return e
}

// search returns the number of the first retained event of a class from which reached holds, or
// the number of the next event to be written.
func (f Feed) search(class int, written int64, reached func(record.Event) bool) int64 {
	first := max(0, written-Kept)
	return first + int64(sort.Search(int(written-first), func(i int) bool {
		return reached(f.at(class, first+int64(i)))
	}))
}

// put writes a record of the feed. The rings bound its size, so limits.max_memory does not apply.
func (f Feed) put(k txn.Key, subkey, value []byte) error {
	return f.tx.Store(state.Unbounded, k, subkey, value, record.Forever)
}

// Add appends an event, and gives it its ID and its time. It does nothing in a fallback, or
// below the feature level of events.
func (f Feed) Add(e Event) error {
	if f.tx.InFallback() || f.tx.Turn.Version < fsm.VersionOperations {
		return nil
	}
	head, class := f.head(), classOf(e.Type)
	ring := &head.Rings[class]
	if ring.Written >= Kept {
		ring.Dropped = f.at(class, ring.Written).ID
	}
	head.Last++
	stored := record.Event{
		ID: head.Last, At: f.tx.Now, Offset: f.tx.Offset, Value: e.Value, Type: []byte(e.Type), Policy: []byte(e.Policy), Rule: []byte(e.Rule),
		Key: []byte(e.Key), Detail: []byte(e.Detail), User: []byte(e.User), Note: []byte(e.Note),
	}
	if err := f.put(f.slot(class, ring.Written), record.EventSubkey, stored.Append(nil)); err != nil {
		return err
	}
	ring.Written++
	return f.put(f.headKey(), record.EventSubkey, head.Append(nil))
}
