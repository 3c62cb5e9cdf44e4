package limiter

import (
	"encoding/json"
	"strconv"
	"time"

	"limitd/limiter/internal/engine"
)

// MaxWebhooks is how many cursors one call can open or save.
const MaxWebhooks = engine.MaxWebhooks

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
	now, ok := l.r.Touch()
	if !ok {
		return nil, TryAgain
	}
	args := []string{engine.CommandOpenCursors}
	for _, s := range starts {
		args = append(args, s.Name, strconv.FormatInt(now-int64(time.Since(s.Loaded)), 10))
	}
	reply, err := l.ownCommand(args...)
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
	args := []string{engine.CommandSaveCursors}
	for _, c := range cursors {
		args = append(args, c.Name, strconv.FormatInt(c.After, 10))
	}
	_, err := l.ownCommand(args...)
	return err
}

// EventsAfter returns up to count committed events, of all types and policies.
func (l *Limiter) EventsAfter(id int64, count int) (page EventPage, err error) {
	reply, err := l.ownCommand(CommandEvents, strconv.FormatInt(id, 10), "", strconv.Itoa(count), "")
	if err == nil {
		err = json.Unmarshal([]byte(reply.Text), &page)
	}
	return page, err
}

// EventClass returns the class in which events of a type are retained.
func EventClass(eventType string) string { return engine.EventClass(eventType) }

// Date is the cluster's date as this node knows it.
func (l *Limiter) Date() time.Time { return time.Unix(0, l.looksAt()+l.f.State().Offset) }

// ownCommand runs a command for the node itself, which needs no permission and is not audited.
func (l *Limiter) ownCommand(args ...string) (Reply, error) {
	body := &Body{}
	for _, arg := range args {
		body.Args = append(body.Args, []byte(arg))
	}
	chunk := Chunk{Calls: []Call{{Op: Command, Body: body}}}
	l.Do(&chunk)
	status := chunk.Calls[0].Status
	if status != OK {
		return Reply{}, status
	}
	return body.Reply, nil
}
