package engine

import (
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
	"limitd/mutant"
)

// Events are written in the entry of their cause. They have one sequence of IDs, but are kept in
// three rings, so that a flood of one class cannot push out another.

// Limits of events.
const (
	KeptEvents   = 10_000 // of each class
	MaxEventPage = 1000
	MaxNote      = 256 // bytes

	eventsScanned = 2000 // by one command
)

// CommandEvents takes the last ID that the reader has, the longest age or "", a count, a policy or "",
// and attributes. It replies with an EventPage, as JSON.
const CommandEvents = "events"

// The types of events. A block has its own class, the next two share one, and the others are
// administration.
const (
	EventBlock          = "block"     // Value: how many blocks the key has had in a row
	EventThreshold      = "threshold" // Value: the share, in percent
	EventLow            = "low"       // Value: the mark, in units
	EventPolicy         = "policy"    // Value: the version
	EventOverride       = "override"
	EventOverrideDelete = "override-delete"
	EventBan            = "ban"
	EventUnban          = "unban"
	EventCredit         = "credit"        // Value: the units
	EventCreditRevoke   = "credit-revoke" // Value: the units taken back
	EventReset          = "reset"
	EventHoldCancel     = "hold-cancel"
	EventAdjust         = "adjust" // Value: the units
	EventPurge          = "purge"
)

var eventClasses = [record.Classes]string{"admin", EventBlock, EventThreshold}

func classOf(eventType string) int {
	if eventType == EventLow {
		eventType = EventThreshold
	}
	return max(0, slices.Index(eventClasses[:], eventType))
}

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

// EventPage is a part of the feed.
type EventPage struct {
	Events []Event  `json:"events"`
	Next   int64    `json:"next"`   // the ID to continue after
	More   bool     `json:"more"`   // the feed goes on after Next
	Missed []string `json:"missed"` // the classes that have dropped events since the reader's ID
}

func (r *Round) feed() record.Feed {
	f, _ := state.Load(&r.tx, r.tx.Key(record.EventSpace, nil), record.EventSubkey, record.DecodeFeed)
	return f
}

func (r *Round) eventKey(class int, n int64) txn.Key {
	return r.tx.Key(record.EventSpace, record.EventKey(class, uint16(n%KeptEvents)))
}

// eventAt returns the n-th event of a class. It is valid until the transaction is used again.
func (r *Round) eventAt(class int, n int64) record.Event {
	e, _ := state.Load(&r.tx, r.eventKey(class, n), record.EventSubkey, record.DecodeEvent)
	return e
}

// emit appends an event, unless the call has failed. It fills in the ID, the time and the user.
func (r *Round) emit(c *Call, e Event) {
	if c.Status != OK || r.share > 0 || r.tx.Turn.Version < fsm.VersionOperations {
		return
	}
	f, class := r.feed(), classOf(e.Type)
	ring := &f.Rings[class]
	if ring.Written >= KeptEvents {
		ring.Dropped = r.eventAt(class, ring.Written).ID
	}
	if class == 0 && e.User == "" {
		e.User = c.Body.Actor
	}
	f.Last++
	stored := record.Event{
		ID: f.Last, At: r.tx.Now, Offset: r.tx.Offset, Value: e.Value, Type: []byte(e.Type), Policy: []byte(e.Policy), Rule: []byte(e.Rule),
		Key: []byte(e.Key), Detail: []byte(e.Detail), User: []byte(e.User), Note: []byte(e.Note),
	}
	if !mutant.On("event-not-stored") || f.Last%5 != 0 {
		r.put(c, r.eventKey(class, ring.Written), record.EventSubkey, stored.Append(nil), forever)
		ring.Written++
	}
	r.put(c, r.tx.Key(record.EventSpace, nil), record.EventSubkey, f.Append(nil), forever)
}

// emitAbout is emit for an event on an account. That of a budget goes to the policy that has charged it.
func (r *Round) emitAbout(c *Call, a *account, e Event) {
	if a.optional {
		return
	}
	e.Key = policy.FormatKey(a.CounterKey.Name)
	e.Policy, e.Rule = policy.NamesOf(a.CounterKey.Name)
	if a.rule != nil {
		e.Policy, e.Rule = a.rule.Policy, a.rule.Name
	}
	r.emit(c, e)
}

func (r *Round) events(_ *Call, args [][]byte) (Reply, error) {
	after, badID := strconv.ParseInt(string(args[0]), 10, 64)
	count, _ := strconv.Atoi(string(args[2]))
	if badID != nil || after < 0 || count < 1 || count > MaxEventPage {
		return Reply{}, fmt.Errorf("AFTER must be an event's ID or 0, and COUNT 1 to %d", MaxEventPage)
	}
	since, err := r.expiryOf(args[1])
	if err != nil {
		return Reply{}, errors.New("SINCE must be a number and a unit, such as 1h, up to 520 weeks")
	}
	since = r.tx.Now - (since - r.tx.Now)
	matches, err := r.eventFilter(string(args[3]), args[4:])
	if err != nil {
		return Reply{}, err
	}

	f, page := r.feed(), EventPage{Events: []Event{}, Missed: []string{}}
	var next [len(eventClasses)]int64 // the first event of each ring that is still to be looked at
	for class, ring := range f.Rings {
		if after > f.Last || after > 0 && ring.Dropped > after { // the first, after a restore
			page.Missed = append(page.Missed, eventClasses[class])
		}
		first := max(0, ring.Written-KeptEvents)
		next[class] = first + int64(sort.Search(int(ring.Written-first), func(i int) bool {
			e := r.eventAt(class, first+int64(i))
			return (e.ID > after || after > f.Last) && (len(args[1]) == 0 || e.At >= since)
		}))
	}
	page.Next = f.Last
	for scanned, bytes := 0, 0; ; scanned++ {
		class, id := -1, int64(forever)
		for i, ring := range f.Rings {
			if next[i] < ring.Written {
				if other := r.eventAt(i, next[i]).ID; other < id {
					class, id = i, other
				}
			}
		}
		if class < 0 {
			break
		}
		if page.More = len(page.Events) == count || scanned == eventsScanned || bytes > maxReplies/8; page.More {
			page.Next = id - 1
			break
		}
		x := r.eventAt(class, next[class])
		next[class]++
		r.tx.Listed++
		size := len(x.Type) + len(x.Policy) + len(x.Rule) + len(x.Key) + len(x.Detail) + len(x.User) + len(x.Note)
		e := Event{
			ID: id, Time: dateOf(x.At + x.Offset), Value: x.Value, Type: string(x.Type), Policy: string(x.Policy), Rule: string(x.Rule),
			Key: string(x.Key), Detail: string(x.Detail), User: string(x.User), Note: string(x.Note),
		}
		if matches(&e) {
			page.Events, bytes = append(page.Events, e), bytes+size
		}
	}
	return jsonReply(page), nil
}

// eventFilter selects the events of a policy, or of any if name is empty, on keys that have all the attributes.
func (r *Round) eventFilter(name string, args [][]byte) (func(*Event) bool, error) {
	attrs, err := attrsOf(args)
	var readings [][]policy.Target
	for _, a := range attrs {
		readings = append(readings, r.document().Readings(a))
		r.tx.Listed += len(r.document().Policies) / 16
	}
	return func(e *Event) bool {
		if name != "" && e.Policy != name && e.Policy != policy.AllPolicies && e.Type != EventPolicy {
			return false
		}
		return !slices.ContainsFunc(readings, func(any []policy.Target) bool {
			return !slices.ContainsFunc(any, func(t policy.Target) bool { return t.NamedBy(e.Key) })
		})
	}, err
}

// LastEvent is the ID of the newest event that this node has applied.
func (e *Engine) LastEvent() int64 { return e.reader(0).feed().Last }

// CheckNote validates the note of an administrative command.
func CheckNote(note string) error {
	if len(note) > MaxNote || !utf8.ValidString(note) || strings.ContainsFunc(note, func(c rune) bool { return !unicode.IsGraphic(c) }) {
		return fmt.Errorf("a note is one line of at most %d bytes of printable UTF-8", MaxNote)
	}
	return nil
}

// expiryOf reads a duration from now. Without one, it returns forever.
func (r *Round) expiryOf(ttl []byte) (int64, error) {
	if len(ttl) == 0 {
		return forever, nil
	}
	d, err := algo.ParseDuration(string(ttl), policy.MaxDuration)
	if err != nil {
		return 0, errors.New("TTL must be a number and a unit, such as 30d, up to 520 weeks")
	}
	return r.tx.Now + d, nil
}

// millisUntil returns -1 for forever.
func (r *Round) millisUntil(expiry int64) int64 {
	if expiry == forever {
		return -1
	}
	return Millis(max(0, expiry-r.tx.Now))
}

// lasting says how long something new lasts, as the end of a phrase.
func (r *Round) lasting(expiry int64) string {
	if expiry == forever {
		return ", no expiry"
	}
	if day := int64(24 * time.Hour); (expiry-r.tx.Now)%day == 0 {
		return fmt.Sprintf(", for %dd", (expiry-r.tx.Now)/day)
	}
	return ", for " + algo.FormatDuration(expiry-r.tx.Now)
}

// date converts a cluster time.
func (r *Round) date(at int64) time.Time { return dateOf(at + r.tx.Offset) }

func dateOf(ns int64) time.Time { return time.Unix(0, ns).UTC().Truncate(time.Millisecond) }
