// Package admin runs the commands by which people operate the limiter: changes to the policy
// document and the calendar, signals, and what is done to one caller.
//
// Each method takes a struct of internal/request and returns the command's reply. After an error,
// the engine rolls the transaction back. The service has already authorized the command.
//
// # Terms
//
//   - A caller is one key of a rule, named by a policy, the rule and attributes.
//   - The actor is the user who has sent the command. Events and stored records name them.
//   - A note is the actor's reason for a change.
//   - A grant is credits that are added to a caller under one ID.
//   - An adjustment corrects a caller's totals, and changes no counter.
//   - A purge removes what is stored about callers. It scans the table in steps, each in its own round.
package admin

import (
	"cmp"
	"fmt"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/syntax"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/document"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/listing"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/rule"
	"limitd/limiter/internal/state"
)

// Admin runs the commands of one actor in a transaction.
type Admin struct {
	tx        *state.Tx
	ledger    *ledger.Ledger
	documents *document.Store
	bans      *ban.List
	rules     *rule.Rules
	events    event.Feed
	holds     *check.Holds
	lister    listing.Lister
	actor     string
}

// New returns the administration of a transaction for an actor.
func New(p check.Parts, holds *check.Holds, actor string) *Admin {
	return &Admin{
		tx: p.Tx, ledger: p.Ledger, documents: p.Documents, bans: p.Bans, rules: p.Rules,
		events: event.New(p.Tx), holds: holds, lister: listing.New(p), actor: actor,
	}
}

// announce adds an event to the feed, in the actor's name unless it names another user.
func (a *Admin) announce(e event.Event) error {
	e.User = cmp.Or(e.User, a.actor)
	return a.events.Add(e)
}

// caller is a [request.Caller] under the document in force.
type caller struct {
	policy *policy.Policy
	attrs  []policy.Attr
	rule   *policy.Rule
	key    []byte
}

// event begins an event about the caller.
func (who *caller) event(eventType, note string) event.Event {
	return event.Event{Type: eventType, Policy: who.rule.Policy, Rule: who.rule.Name, Key: policy.FormatKey(who.key), Note: note}
}

func (a *Admin) findPolicy(name string, args request.Attrs) (*policy.Policy, []policy.Attr, error) {
	p, err := a.documents.PolicyOfCommand(name)
	if err != nil {
		return nil, nil, err
	}
	attrs, err := args.Parse()
	return p, attrs, err
}

func (a *Admin) findCaller(q request.Caller) (*caller, error) {
	p, attrs, err := a.findPolicy(q.Policy, q.Attrs)
	if err != nil {
		return nil, err
	}
	r, err := p.Rule(q.Rule)
	if err != nil {
		return nil, err
	}
	key, err := p.KeyOf(r, attrs)
	return &caller{policy: p, attrs: attrs, rule: r, key: key}, err
}

// lasting says how long something new lasts, as the end of a phrase.
func (a *Admin) lasting(expiry int64) string {
	const day = int64(24 * time.Hour)
	left := expiry - a.tx.Now
	switch {
	case expiry == record.Forever:
		return ", no expiry"
	case left%day == 0:
		return fmt.Sprintf(", for %dd", left/day)
	}
	return ", for " + algo.FormatDuration(left)
}

// checkID validates the ID of a grant or an adjustment.
func checkID(id string) error {
	if len(id) > syntax.MaxID || policy.Quote([]byte(id)) != id {
		return fmt.Errorf("an ID has at most %d bytes of printable text, without spaces or quotes", syntax.MaxID)
	}
	return nil
}

// checkDay validates an optional date.
func checkDay(name, day string) error {
	if _, err := time.Parse(time.DateOnly, day); err != nil && day != "" {
		return fmt.Errorf("the %s must be a date like 2027-01-31", name)
	}
	return nil
}
