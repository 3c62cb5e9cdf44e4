package admin

import (
	"cmp"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/listing"
	"limitd/limiter/internal/record"
)

// CancelOfRule cancels a listed hold on a caller's key. db is the namespace of the command.
func (a *Admin) CancelOfRule(q *request.CancelOfRule, db uint8) (call.Reply, error) {
	who, err := a.findCaller(q.Caller)
	if err != nil {
		return call.Reply{}, err
	}
	return a.cancelHold(q.ID, db, record.PolicySpace, who.key, who.event(event.HoldCancel, q.Note))
}

// CancelOfKey cancels a listed hold on a plain key of the namespace db.
func (a *Admin) CancelOfKey(q *request.CancelOfKey, db uint8) (call.Reply, error) {
	return a.cancelHold(q.ID, db, db, q.Key, event.Event{Type: event.HoldCancel, Key: policy.Quote(q.Key), Note: q.Note})
}

// cancelHold cancels only a hold on the given key, because that is what the actor was authorized for.
func (a *Admin) cancelHold(id string, db, ns uint8, key []byte, e event.Event) (call.Reply, error) {
	owner, name, err := listing.ParseHoldID(id)
	if err = cmp.Or(err, request.CheckNote(e.Note)); err != nil {
		return call.Reply{}, err
	}
	cancelled, err := a.holds.CancelOnKey(owner, name, db, ns, key)
	if err != nil || !cancelled {
		return data.Int(0), err
	}
	e.Detail = "hold " + policy.Quote(name)
	return data.Int(1), a.announce(e)
}
