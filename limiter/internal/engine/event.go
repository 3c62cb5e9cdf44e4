package engine

import (
	"encoding/binary"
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

// The types of events. The first two have their own classes, and the others are administration.
const (
	EventBlock          = "block"     // Value: how many blocks the key has had in a row
	EventThreshold      = "threshold" // Value: the share, in percent
	EventPolicy         = "policy"    // Value: the version
	EventOverride       = "override"
	EventOverrideDelete = "override-delete"
	EventBan            = "ban"
	EventUnban          = "unban"
	EventCredit         = "credit"        // Value: the units
	EventCreditRevoke   = "credit-revoke" // Value: the units taken back
	EventReset          = "reset"
	EventHoldCancel     = "hold-cancel"
)

var eventClasses = [...]string{"admin", EventBlock, EventThreshold}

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

// feed is the head of the rings.
type feed struct {
	last  int64
	rings [len(eventClasses)]struct{ written, dropped int64 } // the second is the newest ID that was overwritten
}

var eventIdent = []byte{1}

func (r *Round) feed() (f feed) {
	numbers := []*int64{&f.last}
	for i := range f.rings {
		numbers = append(numbers, &f.rings[i].written, &f.rings[i].dropped)
	}
	getNumbers(&r.tx, r.tx.Key(eventSpace, nil), eventIdent, numbers...)
	return f
}

func (r *Round) eventKey(class int, n int64) txn.Key {
	return r.tx.Key(eventSpace, binary.BigEndian.AppendUint16([]byte{byte(class)}, uint16(n%KeptEvents)))
}

// eventAt returns the ID and the cluster time of the n-th event of a class, and a reader for the rest.
func (r *Round) eventAt(class int, n int64) (id, at int64, in frameReader) {
	in.b, _, _ = r.tx.Get(r.eventKey(class, n), eventIdent)
	id, at = in.varint(), in.varint()
	return id, at, in
}

// emit appends an event, unless the call has failed. It fills in the ID, the time and the user.
func (r *Round) emit(c *Call, e Event) {
	if c.Status != OK || r.optional || r.share > 0 || r.turn.Version < fsm.VersionOperations {
		return
	}
	f, class := r.feed(), max(0, slices.Index(eventClasses[:], e.Type))
	ring := &f.rings[class]
	if ring.written >= KeptEvents {
		ring.dropped, _, _ = r.eventAt(class, ring.written)
	}
	if class == 0 && e.User == "" {
		e.User = c.Body.Actor
	}
	f.last++
	b := appendVarints(nil, f.last, r.now, r.offset, e.Value)
	for _, text := range []string{e.Type, e.Policy, e.Rule, e.Key, e.Detail, e.User, e.Note} {
		b = appendString(b, text)
	}
	if !mutant.On("event-not-stored") || f.last%5 != 0 {
		r.put(c, r.eventKey(class, ring.written), eventIdent, b, forever)
		ring.written++
	}
	b = appendVarints(b[:0], f.last)
	for _, ring := range f.rings {
		b = appendVarints(b, ring.written, ring.dropped)
	}
	r.put(c, r.tx.Key(eventSpace, nil), eventIdent, b, forever)
}

// emitAbout is emit for an event on the key of a counter.
func (r *Round) emitAbout(c *Call, key []byte, e Event) {
	e.Key = policy.FormatKey(key)
	if e.Policy, e.Rule = policy.NamesOf(key); e.Policy == "" { // a budget
		if rule := r.document().RuleOf(key); rule != nil {
			e.Policy, e.Rule = rule.Policy, rule.Name
		}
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
	since = r.now - (since - r.now)
	matches, err := r.eventFilter(string(args[3]), args[4:])
	if err != nil {
		return Reply{}, err
	}

	f, page := r.feed(), EventPage{Events: []Event{}, Missed: []string{}}
	var next [len(eventClasses)]int64 // the first event of each ring that is still to be looked at
	for class, ring := range f.rings {
		if after > f.last || after > 0 && ring.dropped > after { // the first, after a restore
			page.Missed = append(page.Missed, eventClasses[class])
		}
		first := max(0, ring.written-KeptEvents)
		next[class] = first + int64(sort.Search(int(ring.written-first), func(i int) bool {
			id, at, _ := r.eventAt(class, first+int64(i))
			return (id > after || after > f.last) && (len(args[1]) == 0 || at >= since)
		}))
	}
	page.Next = f.last
	for scanned, bytes := 0, 0; ; scanned++ {
		class, id := -1, int64(forever)
		for i, ring := range f.rings {
			if next[i] < ring.written {
				if other, _, _ := r.eventAt(i, next[i]); other < id {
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
		_, at, in := r.eventAt(class, next[class])
		next[class]++
		r.listed++
		text, size := func() string { return string(in.key()) }, len(in.b)
		e := Event{ID: id, Time: dateOf(at + in.varint()), Value: in.varint(), Type: text(), Policy: text(), Rule: text(), Key: text(), Detail: text(), User: text(), Note: text()}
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
		r.listed += len(r.document().Policies) / 16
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
func (e *Engine) LastEvent() int64 { return e.reader(0).feed().last }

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
	return r.now + d, nil
}

// millisUntil returns -1 for forever.
func (r *Round) millisUntil(expiry int64) int64 {
	if expiry == forever {
		return -1
	}
	return Millis(max(0, expiry-r.now))
}

// lasting says how long something new lasts, as the end of a phrase.
func (r *Round) lasting(expiry int64) string {
	if expiry == forever {
		return ", no expiry"
	}
	if day := int64(24 * time.Hour); (expiry-r.now)%day == 0 {
		return fmt.Sprintf(", for %dd", (expiry-r.now)/day)
	}
	return ", for " + algo.FormatDuration(expiry-r.now)
}

// date converts a cluster time.
func (r *Round) date(at int64) time.Time { return dateOf(at + r.offset) }

func dateOf(ns int64) time.Time { return time.Unix(0, ns).UTC().Truncate(time.Millisecond) }
