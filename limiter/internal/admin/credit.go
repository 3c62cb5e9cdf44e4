package admin

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// Limits of credits.
const (
	maxGrants      = 1_000_000 // of all keys, counting remembered IDs
	maxGrantsOfKey = 256
	maxUnits       = 1 << 50 // of one grant or adjustment
)

// Credit is a grant as it is listed.
type Credit struct {
	ID          string    `json:"id"`
	Key         string    `json:"key"`
	Units       int64     `json:"units"`
	Remaining   int64     `json:"remaining"`
	ExpiresInMS int64     `json:"expires_in_ms"` // -1: never
	Time        time.Time `json:"time"`
	User        string    `json:"user"`
	Note        string    `json:"note"`
}

// Grant is the answer to adding credits.
type Grant struct {
	Credit
	Granted bool   `json:"granted"` // false: the ID has granted them before
	Warning string `json:"warning"` // a sentence on why they may have no effect
}

// AddCredit grants units, unless its ID has done that before. It replies with a [Grant].
func (a *Admin) AddCredit(q *request.AddCredit) (call.Reply, error) {
	who, err := a.findCaller(q.Caller)
	if err != nil {
		return call.Reply{}, err
	}
	g, err := a.grantOf(q)
	if err != nil {
		return call.Reply{}, err
	}
	grants := a.ledger.Grants(who.key)
	if earlier, used := a.ledger.GrantedBefore(who.key, &g); used {
		if !earlier.Same {
			return call.Reply{}, call.Errorf(call.IDTaken, "ERR this ID has granted other units, or to another key; nothing was granted")
		}
		return call.JSONReply(a.repeatGrant(who.key, g, grants, earlier.Revoked)), nil
	}
	if err := a.checkRoomForGrant(who.rule, len(grants)); err != nil {
		return call.Reply{}, err
	}
	a.tx.Pending.Grants++
	if err := a.ledger.AddGrant(who.key, &g); err != nil {
		return call.Reply{}, err
	}
	a.rules.ExtendProfile(who.rule, who.key, 0, state.Admin)
	e := who.event(event.Credit, q.Note)
	e.Value = g.Units
	e.Detail = fmt.Sprintf("%d units, ID %s%s", g.Units, policy.Quote([]byte(g.ID)), a.lasting(g.Until))
	if err := a.announce(e); err != nil {
		return call.Reply{}, err
	}
	doc := a.documents.Current()
	answer := Grant{Credit: a.describeGrant(who.key, &g), Granted: true, Warning: doc.Caution(who.rule, who.attrs)}
	if why := doc.Ineffective(who.rule, who.key, false); why != "" {
		answer.Warning = "the credits have no effect while " + why
	}
	return call.JSONReply(answer), nil
}

// grantOf validates a request, and returns the grant that it asks for.
func (a *Admin) grantOf(q *request.AddCredit) (ledger.Grant, error) {
	if q.Units < 1 || q.Units > maxUnits {
		return ledger.Grant{}, errors.New("the units must be a whole number from 1 to 2^50")
	}
	id := q.ID
	if id == "" {
		id = fmt.Sprintf("%016x", a.tx.NewTag())
	}
	until, badTTL := a.tx.ExpiryAfter(q.TTL)
	g := ledger.Grant{ID: id, Grant: record.Grant{At: a.tx.Now, User: []byte(a.actor), Note: []byte(q.Note)}}
	g.Units = q.Units
	g.Left = q.Units
	g.Until = until
	return g, cmp.Or(checkID(id), badTTL, request.CheckNote(q.Note))
}

// repeatGrant answers a request whose ID has granted the same before. grants are those of its key.
func (a *Admin) repeatGrant(key []byte, g ledger.Grant, grants []ledger.Grant, revoked bool) Grant {
	if i := slices.IndexFunc(grants, func(other ledger.Grant) bool { return other.ID == g.ID }); i >= 0 {
		g = grants[i]
	} else { // only its ID is still remembered
		g.Left = 0
		g.Until = a.tx.Now
	}
	repeat := Grant{Credit: a.describeGrant(key, &g)}
	if revoked {
		repeat.Warning = "the grant with this ID was revoked or purged; to grant again, use a new ID"
	}
	return repeat
}

func (a *Admin) checkRoomForGrant(r *policy.Rule, grantsOfKey int) error {
	stored := (a.tx.Table.Len(record.CreditSpace) + 1) / 2 // a grant and its ID are two records
	switch {
	case !r.TakesCredits():
		return fmt.Errorf("credits add to one fixed limit, and rule %s has none or several", r.Name)
	case grantsOfKey >= maxGrantsOfKey:
		return fmt.Errorf("this key already has %d grants; revoke some, or grant more units at a time", maxGrantsOfKey)
	case stored+a.tx.Pending.Grants >= maxGrants:
		return fmt.Errorf("there are already %d grants; revoke some, or let them expire", maxGrants)
	}
	return nil
}

// RevokeCredit takes back what is left of a grant, and replies with those units.
func (a *Admin) RevokeCredit(q *request.RevokeCredit) (call.Reply, error) {
	who, err := a.findCaller(q.Caller)
	if err = cmp.Or(err, request.CheckNote(q.Note)); err != nil {
		return call.Reply{}, err
	}
	grants := a.ledger.Grants(who.key)
	i := slices.IndexFunc(grants, func(g ledger.Grant) bool { return g.ID == q.ID && g.Until > a.tx.Now })
	if i < 0 {
		return data.Int(0), nil
	}
	left := grants[i].Left
	if err := a.ledger.Revoke(who.key, &grants[i]); err != nil {
		return call.Reply{}, err
	}
	a.rules.ExtendProfile(who.rule, who.key, 0, state.Admin)
	e := who.event(event.CreditRevoke, q.Note)
	e.Value = left
	e.Detail = fmt.Sprintf("%d units, ID %s", left, q.ID)
	return data.Int(left), a.announce(e)
}

// ListCredits replies with a [Credit] for each of a caller's grants.
func (a *Admin) ListCredits(q *request.ListCredits) (call.Reply, error) {
	who, err := a.findCaller(q.Caller)
	if err != nil {
		return call.Reply{}, err
	}
	list := []Credit{}
	for _, g := range a.ledger.Grants(who.key) {
		list = append(list, a.describeGrant(who.key, &g))
	}
	return call.JSONReply(list), nil
}

func (a *Admin) describeGrant(key []byte, g *ledger.Grant) Credit {
	return Credit{
		ID: g.ID, Key: policy.FormatKey(key), Units: g.Units, Remaining: g.Usable(a.tx.Now),
		ExpiresInMS: a.tx.MillisUntil(g.Until), Time: a.tx.DateAt(g.At), User: string(g.User), Note: string(g.Note),
	}
}
