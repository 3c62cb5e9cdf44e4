package limiter

import (
	"encoding/json"
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/event"
)

// MaxWebhooks is how many cursors one call can open or save.
const MaxWebhooks = request.MaxWebhooks

// WebhookCursor is how far a webhook has come in the feed.
type WebhookCursor struct {
	Name  string
	After int64 // the ID of the last event that it has passed
}

// WebhookStart names a webhook, and where it starts if it has no cursor.
type WebhookStart struct {
	Name   string
	Loaded time.Time // by this process's monotonic clock
}

// OpenCursors returns the cursors of the webhooks, in their order. It creates a missing one
// just before the first event since its webhook was loaded. The error is a [Status].
func (l *Limiter) OpenCursors(starts []WebhookStart) ([]WebhookCursor, error) {
	now, ok := l.node.Touch()
	if !ok {
		return nil, TryAgain
	}
	var q request.OpenCursors
	for _, s := range starts {
		q.Cursors = append(q.Cursors, request.Cursor{Webhook: s.Name, Position: now - int64(time.Since(s.Loaded))})
	}
	reply, err := l.ownCommand(&q)
	if err != nil {
		return nil, err
	}
	if len(reply.Items) != len(starts) {
		return nil, Invalid
	}
	cursors := make([]WebhookCursor, len(starts))
	for i, item := range reply.Items {
		cursors[i] = WebhookCursor{Name: starts[i].Name, After: item.Int}
	}
	return cursors, nil
}

// SaveCursors moves opened cursors forward, in one write.
func (l *Limiter) SaveCursors(cursors []WebhookCursor) error {
	var q request.SaveCursors
	for _, c := range cursors {
		q.Cursors = append(q.Cursors, request.Cursor{Webhook: c.Name, Position: c.After})
	}
	_, err := l.ownCommand(&q)
	return err
}

// EventsAfter returns up to count committed events, of all types and policies.
func (l *Limiter) EventsAfter(id int64, count int) (page EventPage, err error) {
	reply, err := l.ownCommand(&request.Events{After: id, Count: int64(count)})
	if err == nil {
		err = json.Unmarshal([]byte(reply.Text), &page)
	}
	return page, err
}

// EventClass returns the class in which events of a type are retained.
func EventClass(eventType string) string { return event.Class(eventType) }

// Date is the cluster's date as this node knows it.
func (l *Limiter) Date() time.Time { return time.Unix(0, l.looksAt()+l.f.State().Offset) }

// ownCommand runs a command for the node itself, which needs no permission and is not audited.
func (l *Limiter) ownCommand(q request.Request) (Reply, error) {
	chunk := Chunk{Calls: []Call{call.ForRequest(q)}}
	l.Do(&chunk)
	c := &chunk.Calls[0]
	if c.Status != OK {
		return Reply{}, c.Status
	}
	return c.Body.Reply, nil
}
