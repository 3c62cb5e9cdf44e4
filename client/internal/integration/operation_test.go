package integration

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/client"
)

func newBillingRig(t *testing.T) *rig {
	r := newRig(t, client.Options{})
	r.setPolicies(`policy.api = { refunds = true, rule = [{ name = "quota", by = "user", limits = "fixed:10/month" }] }`)
	return r
}

func TestAValueNamesTheCallerOfACheck(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	for _, value := range []string{"a b", `"a b"`, `"`, "a user=b", "a=b c", "\x00a", "*", "a\r\n\xff", strings.Repeat("x", 300), strings.Repeat("x", 96) + "#" + strings.Repeat("0", 32)} {
		who := client.Caller{Policy: "api", Rule: "quota", Attrs: client.Attrs{"user": value}}
		q := client.Request{Policy: who.Policy, Attrs: who.Attrs}
		must(r.GrantCredits(ctx, who, client.Grant{Units: 5}))
		equal(t, must(r.Take(ctx, q)).Remaining, 14)
		equal(t, must(r.Usage(ctx, client.UsageQuery{Policy: who.Policy, Attrs: who.Attrs}))[0].Used, 1)
		is(t, r.Reset(ctx, q), nil)
		r.expectLeft(q, 15)
		must(r.Ban(ctx, "api", "user", value, 0, ""))
		equal(t, must(r.Take(ctx, q)).Reason, client.ReasonBanned)
		equal(t, must(r.Unban(ctx, "api", "user", value, "")), true)
	}
}

func TestListingsAreCompleteAndTyped(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	const callers = 2500 // several pages
	for i := range callers {
		must(r.Take(ctx, client.Request{Policy: "api", Attrs: client.Attrs{"user": fmt.Sprint(i)}}))
	}
	rows := must(r.Usage(ctx, client.UsageQuery{Policy: "api"}))
	equal(t, len(rows), callers)
	equal(t, rows[0].PeriodEnd, rows[0].PeriodStart.AddDate(0, 1, 0))
	equal(t, rows[0].BlockedUntil, time.Time{})
	equal(t, len(must(r.Usage(ctx, client.UsageQuery{Policy: "api", Attrs: client.Attrs{"user": ""}}))), 0)

	who := client.Caller{Policy: "api", Rule: "quota", Attrs: client.Attrs{"user": "ann"}}
	equal(t, must(r.SetOverride(ctx, who, []string{"fixed:20/month"}, client.Never, "a note")), "")
	want := client.Override{Policy: "api", Rule: "quota", Key: "user=ann", Limits: []string{"fixed:20/month"}, ExpiresIn: client.Never, User: "default", Note: "a note"}
	equal(t, fmt.Sprint(must(r.ListOverrides(ctx, ""))), fmt.Sprint([]client.Override{want}))
	must(r.Ban(ctx, "*", "user", "eve", time.Hour, ""))
	equal(t, must(r.ListBans(ctx, ""))[0].ExpiresIn, time.Hour)
}

func TestBadOperationsChangeNothing(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	who, q := client.Caller{Policy: "api", Rule: "quota", Attrs: client.Attrs{"user": "ann"}}, client.Request{Policy: "api", Attrs: client.Attrs{"user": "ann"}}
	must(r.Take(ctx, q))
	for i, err := range []error{
		errorOf(r.GrantCredits(ctx, client.Caller{Policy: "api", Attrs: who.Attrs}, client.Grant{Units: 5})),
		errorOf(r.GrantCredits(ctx, who, client.Grant{Units: 5, TTL: -2})),
		errorOf(r.GrantCredits(ctx, who, client.Grant{Units: 5, Note: strings.Repeat("x", 1<<20)})),
		errorOf(r.SetOverride(ctx, who, []string{"1/1s"}, 0, "")),
		errorOf(r.Ban(ctx, "api", "user", "ann", -time.Hour, "")),
		errorOf(r.RefundCheck(ctx, q)),
		errorOf(r.Drain(ctx, "k", "1/1s", 0, -time.Second)),
		errorOf(r.Drain(ctx, "k", "1/1s", -1, 0)),
		r.ResetCaller(ctx, client.Caller{Policy: "api", Rule: "user=ann"}),
	} {
		reply, replied := errors.AsType[*client.Error](err)
		undecided := errors.Is(err, client.ErrUnavailable) || (replied && reply.Code == "OOM")
		if err == nil || undecided {
			t.Errorf("call %d: got %v, want a refusal", i, err)
		}
	}
	r.expectLeft(q, 9)
}

func TestAHoldCanBeRefundedForItsIDTTL(t *testing.T) {
	r, ctx := newBillingRig(t), t.Context()
	q := client.Request{Policy: "api", Attrs: client.Attrs{"user": "ann"}, Cost: 3, ID: "job", IDTTL: time.Hour}
	is(t, must(r.Reserve(ctx, q, time.Minute)).Commit(ctx), nil)
	r.cluster.Advance(10 * time.Minute)
	equal(t, must(r.RefundHold(ctx, q)).Units, 3)
}
