package event

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Bounds on one page.
const (
	MaxPage    = 1000
	maxScanned = 2000
	pageBytes  = call.MaxReplies / 8
)

// EventPage is a part of the feed.
type EventPage struct {
	Events []Event  `json:"events"`
	Next   int64    `json:"next"`   // the ID to continue after
	More   bool     `json:"more"`   // the feed goes on after Next
	Missed []string `json:"missed"` // the classes that have dropped events since the reader's ID
}

// Read returns the events that a request selects, oldest first. docs says how attributes are normalised.
func (f Feed) Read(q *request.Events, docs *document.Store) (EventPage, error) {
	if q.After < 0 || q.Count < 1 || q.Count > MaxPage {
		return EventPage{}, fmt.Errorf("AFTER must be an event's ID or 0, and COUNT 1 to %d", MaxPage)
	}
	since, err := f.earliestTime(q.Since)
	if err != nil {
		return EventPage{}, err
	}
	wanted, err := f.filterOf(q, docs)
	if err != nil {
		return EventPage{}, err
	}

	head := f.head()
	page := EventPage{Events: []Event{}, Missed: []string{}, Next: head.Last}
	restored := q.After > head.Last // the reader has seen a feed that a restore has replaced
	var next [record.Classes]int64  // the first event of each ring that is still to be looked at
	for class, ring := range head.Rings {
		if restored || (q.After > 0 && ring.Dropped > q.After) {
			page.Missed = append(page.Missed, classes[class])
		}
		next[class] = f.search(class, ring.Written, func(e record.Event) bool {
			return (e.ID > q.After || restored) && e.At >= since
		})
	}
	for scanned, bytes := 0, 0; ; scanned++ {
		class, id := f.oldest(&head, &next)
		if class < 0 {
			return page, nil
		}
		if int64(len(page.Events)) == q.Count || scanned == maxScanned || bytes > pageBytes {
			page.More = true
			page.Next = id - 1
			return page, nil
		}
		e := decode(f.at(class, next[class]))
		next[class]++
		f.tx.Listed++
		if wanted.matches(&e) {
			page.Events = append(page.Events, e)
			bytes += len(e.Type) + len(e.Policy) + len(e.Rule) + len(e.Key) + len(e.Detail) + len(e.User) + len(e.Note)
		}
	}
}

// earliestTime returns the cluster time of an age such as 1h. Without an age, every time is later.
func (f Feed) earliestTime(age string) (int64, error) {
	if age == "" {
		return math.MinInt64, nil
	}
	d, err := algo.ParseDuration(age, policy.MaxDuration)
	if err != nil {
		return 0, errors.New("SINCE must be a number and a unit, such as 1h, up to 520 weeks")
	}
	return f.tx.Now - d, nil
}

// oldest returns the class and the ID of the oldest of the rings' next events. The class is -1 if
// all rings have been read.
func (f Feed) oldest(head *record.Feed, next *[record.Classes]int64) (class int, id int64) {
	class, id = -1, math.MaxInt64
	for i, ring := range head.Rings {
		if next[i] >= ring.Written {
			continue
		}
		if other := f.at(i, next[i]).ID; other < id {
			class, id = i, other
		}
	}
	return class, id
}

func decode(x record.Event) Event {
	return Event{
		ID: x.ID, Time: state.DateOf(x.At + x.Offset), Value: x.Value, Type: string(x.Type), Policy: string(x.Policy), Rule: string(x.Rule),
		Key: string(x.Key), Detail: string(x.Detail), User: string(x.User), Note: string(x.Note),
	}
}

// filter selects the events of a policy on the keys that have some attributes.
type filter struct {
	policy string            // "": any
	attrs  [][]policy.Target // for each attribute, the forms that it can have in a key
}

func (f Feed) filterOf(q *request.Events, docs *document.Store) (filter, error) {
	attrs, err := q.Attrs.Parse()
	if err != nil {
		return filter{}, err
	}
	wanted := filter{policy: q.Policy}
	for _, a := range attrs {
		doc := docs.Current()
		wanted.attrs = append(wanted.attrs, doc.Readings(a))
		f.tx.Listed += len(doc.Policies) / 16
	}
	return wanted, nil
}

func (w *filter) matches(e *Event) bool {
	concernsAll := e.Policy == policy.AllPolicies || e.Type == Policy
	if w.policy != "" && e.Policy != w.policy && !concernsAll {
		return false
	}
	for _, forms := range w.attrs {
		if !slices.ContainsFunc(forms, func(t policy.Target) bool { return t.NamedBy(e.Key) }) {
			return false
		}
	}
	return true
}
