package engine

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
	"limitd/internal/store/txn"
	"limitd/internal/syntax"
	"limitd/mutant"
)

// Credits are units beyond the allowance of a fixed limit. Each grant is a record under the key of
// its counter. The counter holds only what the allowance paid for, or what was forced past both.

// Limits of credits.
const (
	MaxGrants      = 1_000_000 // of all keys, counting remembered IDs
	MaxGrantsOfKey = 256
	MaxCreditUnits = 1 << 50 // of one grant

	creditIDTTL = int64(30 * 24 * time.Hour)
)

// Names of the [Command] operations on credits. Their first arguments are a policy and a rule, and
// their last are attributes.
const (
	CommandCreditAdd    = "credit.add"    // units, ttl or "", ID or "", note: a Grant, as JSON
	CommandCreditRevoke = "credit.revoke" // ID, note: the units taken back
	CommandCreditList   = "credit.list"   // []Credit, as JSON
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

type grant struct {
	id          string
	units, left int64
	at, until   int64 // cluster time
	period      int64 // the end of the last period that has spent some, by the date
	spent       int64 // in that period
	user, note  string
	revoked     bool // by this call; it is stored with the ID
}

const grantKind = 1 // the first byte of a grant's subkey, which its ID follows

var creditIDIdent = []byte{2}

// revokedMark follows the digest in the record of an ID whose grant was revoked.
const revokedMark = 1

// creditIDKey names the record that remembers an ID. The keys of one rule share their IDs.
func (r *Round) creditIDKey(key []byte, id string) txn.Key {
	return r.tx.Key(creditSpace, slices.Concat([]byte{0xff}, policy.ScopeOf(key), []byte(id)))
}

func readGrantNumbers(in *frameReader) grant {
	return grant{units: in.varint(), left: in.varint(), at: in.varint(), until: in.varint(), period: in.varint(), spent: in.varint()}
}

// grantsOf returns the grants of a key in the order in which they are spent.
func (r *Round) grantsOf(key []byte) (all []grant) {
	r.tx.Range(r.tx.Key(creditSpace, key), func(ident []byte, v txn.Value) {
		in := frameReader{b: v.Head}
		g := readGrantNumbers(&in)
		g.id, g.user, g.note = string(ident[1:]), string(in.key()), string(in.key())
		all = append(all, g)
	})
	slices.SortFunc(all, func(a, b grant) int {
		return cmp.Or(cmp.Compare(a.until, b.until), cmp.Compare(a.at, b.at), cmp.Compare(a.id, b.id))
	})
	r.listed += len(all) / 4
	return all
}

// putGrant stores a grant for as long as it can be spent, or refunded to. Its ID lasts at least as long.
func (r *Round) putGrant(c *Call, key []byte, g *grant) {
	r.synchronously()
	expiry := r.now
	if g.left > 0 {
		expiry = g.until
	}
	if g.spent > 0 {
		expiry = max(expiry, g.period-r.offset)
	}
	r.next = appendString(appendString(appendVarints(r.next[:0], g.units, g.left, g.at, g.until, g.period, g.spent), g.user), g.note)
	r.put(c, r.tx.Key(creditSpace, key), append([]byte{grantKind}, g.id...), r.next, expiry)
	k, want := r.creditIDKey(key, g.id), max(expiry, g.at+creditIDTTL)
	stored, until, _ := r.tx.Get(k, creditIDIdent)
	value := grantDigest(key, g.units)
	if g.revoked || len(stored) > len(value) {
		value = append(value, revokedMark)
	}
	if (until != want || g.revoked) && !mutant.On("credit-id-not-kept") {
		r.put(c, k, creditIDIdent, value, want)
	}
}

func grantDigest(key []byte, units int64) []byte {
	sum := sha256.Sum256(appendVarints(slices.Clone(key), units))
	return sum[:16]
}

// usable is what is left of a grant at a time.
func (g *grant) usable(at int64) int64 { return g.left * int64(oneIf(g.until > at)) }

// untouchedCredits returns the credits of an account without allocating, which is enough for a
// charge within the allowance. It reports false if some were spent in the present period.
func (r *Round) untouchedCredits(a *account) (credits int64, ok bool) {
	n, ok := 0, true
	r.tx.Range(r.tx.Key(creditSpace, a.key.Name), func(_ []byte, v txn.Value) {
		g := readGrantNumbers(&frameReader{b: v.Head})
		n, credits, ok = n+1, credits+g.usable(r.now), ok && (g.spent == 0 || g.period <= r.now+r.offset)
	})
	r.listed += n / 4
	return credits, ok
}

// balance is a fixed limit together with the grants of its key.
type balance struct {
	key    txn.Key
	limit  *algo.Limit
	period algo.Period
	grants []grant
}

// balance returns nil unless credits apply to the limit.
func (r *Round) balance(a *account, l *algo.Limit) *balance {
	if l != a.credited {
		return nil
	}
	grants := r.grantsOf(a.key.Name)
	if grants == nil {
		return nil
	}
	b := &balance{a.key, l, r.period(a.key, l), grants}
	for i := range grants {
		if g := &grants[i]; g.period != b.period.End {
			g.period, g.spent = b.period.End, 0
		}
	}
	return b
}

// credits is what can be spent at a time. b may be nil.
func (b *balance) credits(at int64) (n int64) {
	for i := 0; b != nil && i < len(b.grants); i++ {
		n += b.grants[i].usable(at)
	}
	return n
}

// spent is what the present period has taken from credits. b may be nil.
func (b *balance) spent() (n int64) {
	for i := 0; b != nil && i < len(b.grants); i++ {
		n += b.grants[i].spent
	}
	return n
}

// peekBalance decides a cost on a limit that is widened by the credits, so that holds count against both.
func (r *Round) peekBalance(b *balance, cost int64) algo.Verdict {
	wide, credits := *b.limit, b.credits(r.now)
	if credits > 0 {
		wide.Burst = max(wide.Burst, b.period.Used) + credits
	}
	v := r.peek(b.key, &wide, cost)
	if v.RetryAfter > 0 && cost > b.limit.Burst+b.credits(r.now+v.RetryAfter) {
		v.RetryAfter = algo.Never
	}
	v.Limit = b.limit.Burst + b.spent() + credits
	return v
}

// chargeBalance takes a cost from the allowance and then from credits. A refund undoes that in
// reverse, within the period. It returns the units that credits have paid for or got back, and
// what is left when holds are not counted.
func (r *Round) chargeBalance(c *Call, b *balance, cost int64, force bool, v *algo.Verdict) (credits, left int64) {
	if cost == 0 || cost > 0 && !force {
		if *v = r.peekBalance(b, cost); !v.Allowed || cost == 0 {
			return 0, v.Remaining
		}
	}
	move := func(g *grant, n int64) {
		if n != 0 {
			g.left, g.spent, credits = g.left-n*int64(oneIf(!mutant.On("credit-not-spent"))), g.spent+n, credits+n
			r.putGrant(c, b.key.Name, g)
		}
	}
	if room := b.limit.Burst - b.period.Used; cost > 0 {
		for i := range b.grants {
			move(&b.grants[i], min(b.grants[i].usable(r.now), max(0, cost-max(0, room))-credits))
		}
	} else {
		for i := range slices.Backward(b.grants) {
			move(&b.grants[i], max(-b.grants[i].spent, min(0, cost-min(0, room))-credits))
		}
	}
	if cost != credits && c.Status == OK {
		r.apply(c, b.key, b.limit, cost-credits, 0, cost > 0, v)
		b.period = r.period(b.key, b.limit)
	}
	*v = r.peekBalance(b, 0)
	v.Allowed, v.RetryAfter = true, 0
	return credits, max(0, b.limit.Burst-b.period.Used) + b.credits(r.now)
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
	grants := r.grantsOf(key)
	if digest, _, used := r.tx.Get(r.creditIDKey(key, g.id), creditIDIdent); used {
		mark, same := bytes.CutPrefix(digest, grantDigest(key, g.units))
		if !same {
			c.fail(IDTaken, "ERR this ID has granted other units, or to another key; nothing was granted")
		}
		if g.left, g.until = 0, r.now; slices.ContainsFunc(grants, g.sameID) {
			g = grants[slices.IndexFunc(grants, g.sameID)]
		}
		repeat := Grant{Credit: r.describeGrant(key, &g)}
		if len(mark) > 0 {
			repeat.Warning = "the grant with this ID was revoked; to grant again, use a new ID"
		}
		return jsonReply(repeat), nil
	}
	switch {
	case !rule.TakesCredits():
		return Reply{}, fmt.Errorf("credits add to one fixed limit, and rule %s has none or several", rule.Name)
	case len(grants) >= MaxGrantsOfKey:
		return Reply{}, fmt.Errorf("this key already has %d grants; revoke some, or grant more units at a time", MaxGrantsOfKey)
	case (r.tab.Len(creditSpace)+1)/2+r.grants >= MaxGrants:
		return Reply{}, fmt.Errorf("there are already %d grants; revoke some, or let them expire", MaxGrants)
	}
	r.grants++
	r.putGrant(c, key, &g)
	r.emit(c, Event{Type: EventCredit, Policy: rule.Policy, Rule: rule.Name, Key: policy.FormatKey(key), Note: g.note, Value: g.units,
		Detail: fmt.Sprintf("%d units, ID %s%s", g.units, policy.Quote([]byte(g.id)), r.lasting(g.until))})
	warning := r.caution(c, rule, args)
	if why := r.document().Ineffective(rule, key, false); why != "" {
		warning = "the credits have no effect while " + why
	}
	return jsonReply(Grant{r.describeGrant(key, &g), true, warning}), nil
}

func (g grant) sameID(other grant) bool { return g.id == other.id }

func (r *Round) readGrant(c *Call, args [][]byte) (g grant, err error) {
	g = grant{id: string(args[2]), at: r.now, user: c.Body.Actor, note: string(args[3])}
	if g.units, _ = strconv.ParseInt(string(args[0]), 10, 64); g.units < 1 || g.units > MaxCreditUnits {
		return g, errors.New("the units must be a whole number from 1 to 2^50")
	}
	if g.left = g.units; g.id == "" {
		g.id = fmt.Sprintf("%016x", r.newTag())
	}
	if len(g.id) > syntax.MaxID || policy.Quote([]byte(g.id)) != g.id {
		return g, fmt.Errorf("an ID has at most %d bytes of printable text, without spaces or quotes", syntax.MaxID)
	}
	g.until, err = r.expiryOf(args[1])
	return g, cmp.Or(err, CheckNote(g.note))
}

func (r *Round) revokeCredit(c *Call, rule *policy.Rule, key []byte, args [][]byte) (Reply, error) {
	if err := CheckNote(string(args[1])); err != nil {
		return Reply{}, err
	}
	reply := Reply{Type: ReplyInt}
	for _, g := range r.grantsOf(key) {
		if g.id == string(args[0]) && g.until > r.now {
			reply.Int, g.left, g.until, g.revoked = g.left, 0, r.now, true
			r.putGrant(c, key, &g)
			r.emit(c, Event{Type: EventCreditRevoke, Policy: rule.Policy, Rule: rule.Name, Key: policy.FormatKey(key), Note: string(args[1]),
				Value: reply.Int, Detail: fmt.Sprintf("%d units, ID %s", reply.Int, g.id)})
		}
	}
	return reply, nil
}

func (r *Round) listCredits(_ *Call, _ *policy.Rule, key []byte, _ [][]byte) (Reply, error) {
	list := []Credit{}
	for _, g := range r.grantsOf(key) {
		list = append(list, r.describeGrant(key, &g))
	}
	return jsonReply(list), nil
}

func (r *Round) describeGrant(key []byte, g *grant) Credit {
	return Credit{g.id, policy.FormatKey(key), g.units, g.usable(r.now), r.millisUntil(g.until), r.date(g.at), g.user, g.note}
}
