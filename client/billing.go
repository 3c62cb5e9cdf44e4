package client

import (
	"cmp"
	"context"
	crand "crypto/rand"
	"errors"
	"time"
)

// Refunded is the answer to the refund of a policy's check.
type Refunded struct {
	Refunded bool   // false: that was done before, perhaps by a try whose reply was lost
	Units    int64  // the most that one rule got back
	Warning  string // why nothing came back
}

// RefundCheck undoes a Take under a policy that has refunds = true. r is its request, with the ID of its [Decision].
func (c *Client) RefundCheck(ctx context.Context, r Request) (Refunded, error) {
	return c.refundPolicy(ctx, &r, "ID", r.ID)
}

// RefundHold is RefundCheck for a hold. It cancels the hold, or returns what its commit has charged.
func (c *Client) RefundHold(ctx context.Context, r Request) (Refunded, error) {
	return c.refundPolicy(ctx, &r, "HOLD", r.ID, "1s", "ID", r.ID) // the ttl is not compared, and a hold that waited has an ID
}

func (c *Client) refundPolicy(ctx context.Context, r *Request, charge ...any) (Refunded, error) {
	if r.Policy == "" || r.ID == "" {
		return Refunded{}, errors.New("limitd: the refund needs Policy and the ID of the charge")
	}
	op := operation{r.Attrs.appendTo("RL.CHECK", r.Policy), r.validate()}.with("COST", r.cost()).with(charge...).with("REFUND")
	return perform(ctx, c, op, true, func(p *parser, reply []any) Refunded {
		r := p.record(reply, 0)
		return Refunded{Refunded: r.number("refunded") == 1, Units: r.number("units"), Warning: r.text("warning")}
	})
}

// Grant is units for a caller beyond their allowance.
type Grant struct {
	Units int64
	TTL   time.Duration // 0: they never expire
	ID    string        // such as a payment's; the same ID never grants twice. If it is empty, each call grants.
	Note  string
}

// Credit is a stored [Grant].
type Credit struct {
	ID, Key          string
	Units, Remaining int64
	ExpiresIn        time.Duration // may be Never
	Time             time.Time
	User, Note       string
}

// Granted is the answer to a [Grant].
type Granted struct {
	Credit
	Granted bool   // false: the ID that was passed has granted them before, perhaps in a try whose reply was lost
	Warning string // why they may have no effect
}

func readCredit(r record) Credit {
	return Credit{
		ID: r.text("id"), Key: r.text("key"), Units: r.number("units"), Remaining: r.number("remaining"),
		ExpiresIn: r.duration("expires_in_ms"), Time: r.time("time"), User: r.text("user"), Note: r.text("note"),
	}
}

// GrantCredits gives a caller credits, once. After an error, the result's ID is set, so that the call can be repeated.
func (c *Client) GrantCredits(ctx context.Context, who Caller, g Grant) (Granted, error) {
	id := cmp.Or(g.ID, crand.Text())
	op := aboutRule(who, "RL.CREDIT", "ADD").with("UNITS", g.Units, "ID", id).ttl(g.TTL).option("NOTE", g.Note)
	granted, err := perform(ctx, c, op, true, func(p *parser, reply []any) Granted {
		r := p.record(reply, 0)
		return Granted{Credit: readCredit(r), Granted: r.number("granted") == 1 || g.ID == "", Warning: r.text("warning")}
	})
	granted.ID = id
	return granted, err
}

// ListCredits returns a caller's grants.
func (c *Client) ListCredits(ctx context.Context, who Caller) ([]Credit, error) {
	return perform(ctx, c, aboutRule(who, "RL.CREDIT", "LIST"), true, func(p *parser, reply []any) []Credit {
		return readRows(p, field[[]any](p, reply, 0), readCredit)
	})
}

// RevokeCredits takes back what is left of a grant. It returns the units.
func (c *Client) RevokeCredits(ctx context.Context, who Caller, id, note string) (int64, error) {
	return perform(ctx, c, aboutRule(who, "RL.CREDIT", "REVOKE").with("ID", id).option("NOTE", note), false, readCount)
}

// UsageQuery selects rows of usage. Only Policy is required.
type UsageQuery struct {
	Policy, Rule string
	Attrs        Attrs  // of one caller
	State        string // such as "exhausted", "blocked" or "credited"
	Over         int64  // percent of the capacity
	Period       string // "previous", or a date such as "2027-01-31"

	// In place of Period, two dates such as "2027-04-01" select the totals whose period ended in
	// that half-open range, in UTC.
	EndedFrom, EndedBefore string
	// In place of those, Ended selects every kept total whose period has ended. Invoice from these.
	Ended bool
}

// Usage is what one key has used of one limit. See docs/billing-reference.md.
type Usage struct {
	Policy, Rule, Key, Limit string
	Capacity                 int64 // without credits; -1 if unlimited
	Used, Held               int64
	Credits, CreditsUsed     int64
	PeriodStart, PeriodEnd   time.Time // zero unless the limit is fixed
	BlockedUntil             time.Time
	State                    string // "ok", "exhausted" or "blocked"
}

// Usage returns all rows that match.
func (c *Client) Usage(ctx context.Context, q UsageQuery) ([]Usage, error) {
	op := about(Caller{Policy: q.Policy, Attrs: q.Attrs}, "RL.USAGE").option("RULE", q.Rule).option("STATE", q.State).option("PERIOD", q.Period)
	op = op.option("ENDEDFROM", q.EndedFrom).option("ENDEDBEFORE", q.EndedBefore)
	if q.Ended {
		op = op.with("ENDED", "yes")
	}
	if q.Over != 0 {
		op = op.with("OVER", q.Over)
	}
	return listAll(ctx, c, func(cursor string) operation { return op.with("CURSOR", cursor) }, func(r record) Usage {
		return Usage{
			Policy: r.text("policy"), Rule: r.text("rule"), Key: r.text("key"), Limit: r.text("limit"), State: r.text("state"),
			Capacity: r.number("capacity"), Used: r.number("used"), Held: r.number("held"),
			Credits: r.number("credits"), CreditsUsed: r.number("credits_used"),
			PeriodStart: r.time("period_start"), PeriodEnd: r.time("period_end"), BlockedUntil: r.time("blocked_until"),
		}
	})
}
