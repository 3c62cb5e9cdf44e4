package client

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func newBillingRig(t *testing.T) *rig {
	r := newRig(t, Options{})
	must(r.do(t.Context(), false, "RL.POLICY", "SET", `policy.api = { refunds = true, rule = [{ name = "quota", by = "user", limits = "fixed:10/month" }] }`))
	return r
}

func TestAValueNamesTheCallerOfACheck(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	for _, value := range []string{"a b", `"a b"`, `"`, "a user=b", "a=b c", "\x00a", "*", "a\r\n\xff", strings.Repeat("x", 300), strings.Repeat("x", 96) + "#" + strings.Repeat("0", 32)} {
		who := Caller{Policy: "api", Rule: "quota", Attrs: Attrs{"user": value}}
		q := Request{Policy: who.Policy, Attrs: who.Attrs}
		must(r.GrantCredits(ctx, who, Grant{Units: 5}))
		equal(t, must(r.Take(ctx, q)).Remaining, 14)
		equal(t, must(r.Usage(ctx, UsageQuery{Policy: who.Policy, Attrs: who.Attrs}))[0].Used, 1)
		is(t, r.Reset(ctx, q), nil)
		r.expectLeft(q, 15)
		must(r.Ban(ctx, "api", "user", value, 0, ""))
		equal(t, must(r.Take(ctx, q)).Reason, ReasonBanned)
		equal(t, must(r.Unban(ctx, "api", "user", value, "")), true)
	}
}

func TestListingsAreCompleteAndTyped(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	const callers = 2500 // several pages
	for i := range callers {
		must(r.Take(ctx, Request{Policy: "api", Attrs: Attrs{"user": fmt.Sprint(i)}}))
	}
	rows := must(r.Usage(ctx, UsageQuery{Policy: "api"}))
	equal(t, len(rows), callers)
	equal(t, rows[0].PeriodEnd, rows[0].PeriodStart.AddDate(0, 1, 0))
	equal(t, rows[0].BlockedUntil, time.Time{})
	equal(t, len(must(r.Usage(ctx, UsageQuery{Policy: "api", Attrs: Attrs{"user": ""}}))), 0)

	who := Caller{Policy: "api", Rule: "quota", Attrs: Attrs{"user": "ann"}}
	equal(t, must(r.SetOverride(ctx, who, []string{"fixed:20/month"}, Never, "a note")), "")
	equal(t, fmt.Sprint(must(r.ListOverrides(ctx, ""))), fmt.Sprint([]Override{{"api", "quota", "user=ann", []string{"fixed:20/month"}, Never, "default", "a note"}}))
	must(r.Ban(ctx, "*", "user", "eve", time.Hour, ""))
	equal(t, must(r.ListBans(ctx, ""))[0].ExpiresIn, time.Hour)
}

// lostReplies runs each RL command to its end, and loses the reply.
type lostReplies struct {
	afterCall
	sent *int
}

func (l lostReplies) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if strings.HasPrefix(cmd.Name(), "rl.") {
			*l.sent++
			err = io.ErrUnexpectedEOF
			cmd.SetErr(err)
		}
		return err
	}
}

// A repeat could undo what another client has changed in between.
func TestAChangeIsNotRepeatedAfterALostReply(t *testing.T) {
	r, ctx, sent := newBillingRig(t), t.Context(), 0
	who := Caller{Policy: "api", Rule: "quota", Attrs: Attrs{"user": "ann"}}
	r.nodes[0].pool.Load().AddHook(lostReplies{sent: &sent})
	is(t, errorOf(r.Ban(ctx, "api", "user", "ann", 0, "")), ErrInDoubt)
	is(t, errorOf(r.Unban(ctx, "api", "user", "ann", "")), ErrInDoubt)
	is(t, errorOf(r.SetOverride(ctx, who, []string{"unlimited"}, Never, "")), ErrInDoubt)
	is(t, errorOf(r.DeleteOverride(ctx, who, "")), ErrInDoubt)
	is(t, errorOf(r.RevokeCredits(ctx, who, "pay", "")), ErrInDoubt)
	equal(t, sent, 5)
}

func TestBadOperationsChangeNothing(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	who, q := Caller{Policy: "api", Rule: "quota", Attrs: Attrs{"user": "ann"}}, Request{Policy: "api", Attrs: Attrs{"user": "ann"}}
	must(r.Take(ctx, q))
	for i, err := range []error{
		errorOf(r.GrantCredits(ctx, Caller{Policy: "api", Attrs: who.Attrs}, Grant{Units: 5})),
		errorOf(r.GrantCredits(ctx, who, Grant{Units: 5, TTL: -2})),
		errorOf(r.GrantCredits(ctx, who, Grant{Units: 5, Note: strings.Repeat("x", 1<<20)})),
		errorOf(r.SetOverride(ctx, who, []string{"1/1s"}, 0, "")),
		errorOf(r.Ban(ctx, "api", "user", "ann", -time.Hour, "")),
		errorOf(r.RefundCheck(ctx, q)),
		errorOf(r.Drain(ctx, "k", "1/1s", 0, -time.Second)),
		errorOf(r.Drain(ctx, "k", "1/1s", -1, 0)),
		r.ResetCaller(ctx, Caller{Policy: "api", Rule: "user=ann"}),
	} {
		if err == nil || undecided(err) {
			t.Errorf("call %d: got %v, want a refusal", i, err)
		}
	}
	r.expectLeft(q, 9)
}

func TestAHoldCanBeRefundedForItsIDTTL(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	q := Request{Policy: "api", Attrs: Attrs{"user": "ann"}, Cost: 3, ID: "job", IDTTL: time.Hour}
	is(t, must(r.Reserve(ctx, q, time.Minute)).Commit(ctx), nil)
	r.cluster.Advance(10 * time.Minute)
	equal(t, must(r.RefundHold(ctx, q)).Units, 3)
}
