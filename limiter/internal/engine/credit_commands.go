package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"limitd/internal/policy"
	"limitd/internal/syntax"
	"limitd/limiter/internal/ledger"
	"limitd/limiter/internal/record"
)

// Names of the [Command] operations on credits. Their first arguments are a policy and a rule, and
// their last are attributes.
const (
	CommandCreditAdd    = "credit.add"    // units, ttl or "", ID or "", note: a Grant, as JSON
	CommandCreditRevoke = "credit.revoke" // ID, note: the units taken back
	CommandCreditList   = "credit.list"   // []Credit, as JSON
)

// Limits of credits.
const (
	MaxGrants      = 1_000_000 // of all keys, counting remembered IDs
	MaxGrantsOfKey = 256
	MaxCreditUnits = 1 << 50 // of one grant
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

// onKey makes a command whose arguments are a policy, a rule, n further ones, and the attributes of a key.
func onKey(n int, run func(r *Round, c *Call, rule *policy.Rule, key []byte, args [][]byte) (Reply, error)) func(*Round, *Call, [][]byte) Reply {
	return onPolicy(1+n, func(r *Round, c *Call, p *policy.Policy, args [][]byte, attrs []policy.Attr) (Reply, error) {
		rule, err := p.Rule(string(args[0]))
		if err != nil {
			return Reply{}, err
		}
		key, err := p.KeyOf(rule, attrs)
		if err != nil {
			return Reply{}, err
		}
		return run(r, c, rule, key, args[1:])
	})
}

// caution is [policy.Document.Caution] for a command from onKey, whose attributes follow args.
func (r *Round) caution(c *Call, rule *policy.Rule, args [][]byte) string {
	attrs, _ := attrsOf(c.Body.Args[3+len(args):])
	return r.document().Caution(rule, attrs)
}

func (r *Round) addCredit(c *Call, rule *policy.Rule, key []byte, args [][]byte) (Reply, error) {
	g, err := r.readGrant(c, args)
	if err != nil {
		return Reply{}, err
	}
	grants := r.ledger.Grants(key)
	if earlier, used := r.ledger.GrantedBefore(key, &g); used {
		if !earlier.Same {
			c.fail(IDTaken, "ERR this ID has granted other units, or to another key; nothing was granted")
		}
		g.Left, g.Until = 0, r.tx.Now
		if i := slices.IndexFunc(grants, func(other ledger.Grant) bool { return other.ID == g.ID }); i >= 0 {
			g = grants[i]
		}
		repeat := Grant{Credit: r.describeGrant(key, &g)}
		if earlier.Revoked {
			repeat.Warning = "the grant with this ID was revoked or purged; to grant again, use a new ID"
		}
		return jsonReply(repeat), nil
	}
	switch {
	case !rule.TakesCredits():
		return Reply{}, fmt.Errorf("credits add to one fixed limit, and rule %s has none or several", rule.Name)
	case len(grants) >= MaxGrantsOfKey:
		return Reply{}, fmt.Errorf("this key already has %d grants; revoke some, or grant more units at a time", MaxGrantsOfKey)
	case (r.tx.Table.Len(record.CreditSpace)+1)/2+r.grants >= MaxGrants:
		return Reply{}, fmt.Errorf("there are already %d grants; revoke some, or let them expire", MaxGrants)
	}
	r.grants++
	c.failOn(r.ledger.AddGrant(key, &g))
	r.extendProfile(c, rule, key, 0)
	r.emit(c, Event{Type: EventCredit, Policy: rule.Policy, Rule: rule.Name, Key: policy.FormatKey(key), Note: string(g.Note), Value: g.Units,
		Detail: fmt.Sprintf("%d units, ID %s%s", g.Units, policy.Quote([]byte(g.ID)), r.lasting(g.Until))})
	warning := r.caution(c, rule, args)
	if why := r.document().Ineffective(rule, key, false); why != "" {
		warning = "the credits have no effect while " + why
	}
	return jsonReply(Grant{r.describeGrant(key, &g), true, warning}), nil
}

func (r *Round) readGrant(c *Call, args [][]byte) (g ledger.Grant, err error) {
	g = ledger.Grant{ID: string(args[2]), Grant: record.Grant{At: r.tx.Now, User: []byte(c.Body.Actor), Note: args[3]}}
	g.Units, _ = strconv.ParseInt(string(args[0]), 10, 64)
	if g.Units < 1 || g.Units > MaxCreditUnits {
		return g, errors.New("the units must be a whole number from 1 to 2^50")
	}
	g.Left = g.Units
	if g.ID == "" {
		g.ID = fmt.Sprintf("%016x", r.tx.NewTag())
	}
	g.Until, err = r.expiryOf(args[1])
	return g, cmp.Or(checkUsedID(g.ID), err, CheckNote(string(g.Note)))
}

// checkUsedID validates the ID of a grant or an adjustment.
func checkUsedID(id string) error {
	if len(id) > syntax.MaxID || policy.Quote([]byte(id)) != id {
		return fmt.Errorf("an ID has at most %d bytes of printable text, without spaces or quotes", syntax.MaxID)
	}
	return nil
}

func (r *Round) revokeCredit(c *Call, rule *policy.Rule, key []byte, args [][]byte) (Reply, error) {
	if err := CheckNote(string(args[1])); err != nil {
		return Reply{}, err
	}
	reply := Reply{Type: ReplyInt}
	for _, g := range r.ledger.Grants(key) {
		if g.ID == string(args[0]) && g.Until > r.tx.Now {
			reply.Int = g.Left
			c.failOn(r.ledger.Revoke(key, &g))
			r.extendProfile(c, rule, key, 0)
			r.emit(c, Event{Type: EventCreditRevoke, Policy: rule.Policy, Rule: rule.Name, Key: policy.FormatKey(key), Note: string(args[1]),
				Value: reply.Int, Detail: fmt.Sprintf("%d units, ID %s", reply.Int, g.ID)})
		}
	}
	return reply, nil
}

func (r *Round) listCredits(_ *Call, _ *policy.Rule, key []byte, _ [][]byte) (Reply, error) {
	list := []Credit{}
	for _, g := range r.ledger.Grants(key) {
		list = append(list, r.describeGrant(key, &g))
	}
	return jsonReply(list), nil
}

func (r *Round) describeGrant(key []byte, g *ledger.Grant) Credit {
	return Credit{
		ID: g.ID, Key: policy.FormatKey(key), Units: g.Units, Remaining: g.Usable(r.tx.Now),
		ExpiresInMS: r.millisUntil(g.Until), Time: r.date(g.At), User: string(g.User), Note: string(g.Note),
	}
}
