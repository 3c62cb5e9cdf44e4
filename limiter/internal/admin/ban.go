package admin

import (
	"cmp"
	"errors"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/event"
)

// Banned is the answer to adding a ban: one for each type that the policies give the attribute.
type Banned struct {
	Bans    []ban.Ban `json:"bans"`
	Warning string    `json:"warning,omitempty"` // how the value was read, if it seems to mean something else
}

// bannedAttr reads the one attribute of a ban.
func bannedAttr(args request.Attrs) (policy.Attr, error) {
	attrs, err := args.Parse()
	if err != nil {
		return policy.Attr{}, err
	}
	if len(attrs) != 1 {
		return policy.Attr{}, errors.New("a ban names exactly one attribute, as name=value")
	}
	return attrs[0], nil
}

// Ban bans a value, and replies with a [Banned].
func (a *Admin) Ban(q *request.Ban) (call.Reply, error) {
	doc, err := a.documents.Usable()
	if err == nil && q.Policy != policy.AllPolicies {
		_, err = a.documents.PolicyOfCommand(q.Policy)
	}
	attr, badAttr := bannedAttr(q.Attrs)
	until, badTTL := a.tx.ExpiryAfter(q.TTL)
	if err = cmp.Or(err, badAttr, badTTL, request.CheckNote(q.Note)); err != nil {
		return call.Reply{}, err
	}
	a.tx.Listed += len(doc.Policies) / 16
	targets, err := doc.Targets(q.Policy, attr)
	if err != nil {
		return call.Reply{}, err
	}
	var added Banned
	for i := range targets {
		t := &targets[i]
		stored, err := a.bans.Add(q.Policy, t, ban.Terms{Until: until, User: a.actor, Note: q.Note})
		if err == nil {
			err = a.announce(event.Event{Type: event.Ban, Policy: q.Policy, Key: t.Text, Note: q.Note, Detail: "banned" + a.lasting(until)})
		}
		if err != nil {
			return call.Reply{}, err
		}
		added.Bans = append(added.Bans, stored)
		added.Warning = cmp.Or(added.Warning, t.Caution(attr.Value))
	}
	return call.JSONReply(added), nil
}

// Unban removes the bans of a value. It needs no policy, because a ban outlives its policy and the
// type of its attribute.
func (a *Admin) Unban(q *request.Unban) (call.Reply, error) {
	attr, err := bannedAttr(q.Attrs)
	if err = cmp.Or(err, request.CheckNote(q.Note)); err != nil || len(q.Policy) > policy.MaxName {
		return data.Int(0), err
	}
	doc := a.documents.Current()
	a.tx.Listed += len(doc.Policies) / 16
	removed := 0
	for _, t := range doc.Readings(attr, a.bans.Regions()...) {
		existed, err := a.bans.Remove(q.Policy, &t)
		if err == nil && existed {
			removed++
			err = a.announce(event.Event{Type: event.Unban, Policy: q.Policy, Key: t.Text, Note: q.Note})
		}
		if err != nil {
			return call.Reply{}, err
		}
	}
	return data.Int(removed), nil
}
