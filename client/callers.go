package client

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// ResetCaller clears a caller's counters and blocks under one rule, or under all if Rule is empty.
func (c *Client) ResetCaller(ctx context.Context, who Caller) error {
	_, err := perform(ctx, c, about(who, "RL.POLICY", "RESET"), false, readCount) // a repeat would also clear what was charged in between
	return err
}

// Override replaces the limits of a rule for one key.
type Override struct {
	Policy, Rule, Key string
	Limits            []string
	ExpiresIn         time.Duration // may be Never
	User, Note        string
}

// SetOverride gives a caller other limits, or "unlimited", for ttl, which may be [Never].
// The warning names limits that it drops, or says why it has no effect.
func (c *Client) SetOverride(ctx context.Context, who Caller, limits []string, ttl time.Duration, note string) (warning string, err error) {
	if len(limits) == 0 || ttl == 0 {
		return "", errors.New("limitd: an override needs limits, and a ttl or Never")
	}
	op := aboutRule(who, "RL.POLICY", "OVERRIDE").with("LIMITS")
	for _, l := range limits {
		op = op.with(l)
	}
	return perform(ctx, c, op.ttl(ttl).with("NOTE", note), false, readWarning) // without NOTE, the reply lacks warnings
}

// DeleteOverride reports whether there was an override.
func (c *Client) DeleteOverride(ctx context.Context, who Caller, note string) (bool, error) {
	n, err := perform(ctx, c, aboutRule(who, "RL.POLICY", "OVERRIDE").with("DELETE").option("NOTE", note), false, readCount)
	return n > 0, err
}

// ListOverrides returns the overrides of a policy, or of all if it is empty.
func (c *Client) ListOverrides(ctx context.Context, policy string) ([]Override, error) {
	op := operation{args: []any{"RL.POLICY", "OVERRIDES", cmp.Or(policy, "*")}}
	return listAll(ctx, c, func(cursor string) operation { return op.with(cursor) }, func(r record) Override {
		return Override{
			Policy: r.text("policy"), Rule: r.text("rule"), Key: r.text("key"), Limits: r.texts("limits"),
			ExpiresIn: r.duration("expires_in_ms"), User: r.text("user"), Note: r.text("note"),
		}
	})
}

// Ban denies every check that carries one value of an attribute.
type Ban struct {
	Policy, Key string
	ExpiresIn   time.Duration // may be Never
	Time        time.Time
	User, Note  string
}

// Ban bans a value under a policy, or under all with "*". A ttl of 0 lasts until Unban.
// The warning says how the value was read, if it seems to mean something else.
func (c *Client) Ban(ctx context.Context, policy, attribute, value string, ttl time.Duration, note string) (warning string, err error) {
	op := about(Caller{Policy: policy, Attrs: Attrs{attribute: value}}, "RL.BAN", "ADD")
	return perform(ctx, c, op.ttl(ttl).option("NOTE", note), false, readWarning)
}

// Unban reports whether there was such a ban.
func (c *Client) Unban(ctx context.Context, policy, attribute, value, note string) (bool, error) {
	op := about(Caller{Policy: policy, Attrs: Attrs{attribute: value}}, "RL.BAN", "DEL")
	n, err := perform(ctx, c, op.option("NOTE", note), false, readCount)
	return n > 0, err
}

// ListBans returns the bans of a policy, or of all if it is empty.
func (c *Client) ListBans(ctx context.Context, policy string) ([]Ban, error) {
	op := operation{args: []any{"RL.BAN", "LIST"}}
	if policy != "" {
		op = op.with(policy)
	}
	return listAll(ctx, c, func(cursor string) operation { return op.with("CURSOR", cursor) }, func(r record) Ban {
		return Ban{Policy: r.text("policy"), Key: r.text("key"), ExpiresIn: r.duration("expires_in_ms"), Time: r.time("time"), User: r.text("user"), Note: r.text("note")}
	})
}
