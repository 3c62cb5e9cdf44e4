package engine

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"limitd/internal/request"
	"limitd/internal/testutil/testenv"
	"limitd/limiter/internal/admin"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/listing"
)

// A history of forced calls is replayed without the calls that it has refunded. It must have no more
// room than that replay while it has had one counter, and just as much if it has had one tier and no reset. Its credits must
// add up, also if it has moved between periods of different lengths.
func TestARefundIsAsIfTheCallHadNotBeenMade(t *testing.T) {
	const document = `refunds = true
rule = [{ name = "q", by = "user", tier_by = "plan", charge = "force", keep = "9d", tiers = { pro = ["fixed:40/month"], daily = ["fixed:5/day"], none = ["fixed:0/month"], default = ["fixed:10/month"] } }]`
	plans := []string{"", "pro", "none", "daily"}
	for seed := range testenv.Size[uint64](32, 300) {
		rnd, mixed, daily := rand.New(rand.NewPCG(seed, 37)), seed%2 == 0, seed%4 == 0
		run := newLedgerRun(t, 0, document)
		var history []func(ledgerRun)
		var calls []call.Call // of the history; a step that is no check has none
		var log []string
		var granted int64
		for i := range 20 {
			plan, units, id := plans[seed/2%4], 1+rnd.Int64N(30), fmt.Sprint("id", i)
			if mixed {
				plan = plans[rnd.IntN(3+int(oneIf(daily)))]
			}
			step, call := func(ledgerRun) {}, call.Call{}
			kind, earlier := rnd.IntN(10), rnd.IntN(i+1)
			switch {
			case kind < 2:
				granted, log = granted+units, append(log, fmt.Sprint("grant ", units))
				step = func(l ledgerRun) { l.command(testStart, request.NameAddCredit, "p", "q", units, "", id, "", "user=a") }
			case kind == 2 && mixed:
				log = append(log, "reset")
				step = func(l ledgerRun) { l.command(testStart, request.NameReset, "p", "q", "user=a") }
			case kind < 6 && earlier < i && calls[earlier].Body != nil:
				refund, _ := check.RefundCall(&calls[earlier])
				run.Do(testStart, &refund)
				history[earlier], log = func(ledgerRun) {}, append(log, fmt.Sprint("refund ", earlier))
			default:
				call, log = checkCall(units, "user=a plan="+plan), append(log, fmt.Sprintf("%d: %s %d", i, plan, units))
				call.ID = []byte(id)
				step = func(l ledgerRun) { l.check(units, "user=a plan="+plan, id) }
			}
			step(run)
			history, calls = append(history, step), append(calls, call)
		}
		control := newLedgerRun(t, 0, document)
		for _, step := range history {
			step(control)
		}
		for i, plan := range plans {
			got, want := run.check(0, "user=a plan="+plan, "").Verdict.Remaining, control.check(0, "user=a plan="+plan, "").Verdict.Remaining
			if got > want && !daily || got != want && !mixed && uint64(i) == seed/2%4 {
				t.Fatalf("seed %d, plan %q: %d units are left, and %d without the refunded calls\n%q", seed, plan, got, want, log)
			}
		}
		if left, paid := run.creditsLeft(), run.creditsBilled(); left+paid != granted {
			t.Fatalf("seed %d: of %d credits, %d are left and the totals have %d\n%q", seed, granted, left, paid, log)
		}
	}
}

func TestRefundedCreditsDoNotPayForExcessThatWasReturned(t *testing.T) {
	l := newLedgerRun(t, 0, "refunds = true\n"+`rule = [{ name = "q", by = "user", limits = "fixed:0/month", charge = "force", keep = "9d" }]`)
	l.command(testStart, request.NameAddCredit, "p", "q", 50, "", "g", "", "user=a")
	first := l.check(50, "user=a", "x")
	l.check(50, "user=a", "")
	l.check(-50, "user=a", "")
	refund, _ := check.RefundCall(&first)
	if l.Do(testStart, &refund); l.creditsLeft() != 50 || l.creditsBilled() != 0 {
		t.Errorf("%d credits are left, and the totals have %d", l.creditsLeft(), l.creditsBilled())
	}
}

func (l ledgerRun) creditsLeft() (left int64) {
	var grants []admin.Credit
	if err := json.Unmarshal([]byte(l.command(testStart, request.NameListCredits, "p", "q", "user=a").Text), &grants); err != nil {
		l.t.Fatal(err)
	}
	for _, g := range grants {
		left += g.Remaining
	}
	return left
}

func (l ledgerRun) rows() []listing.Usage {
	doc, _ := l.r.e.Policies()
	rows, _, err := l.r.e.Listing(l.r.tx.Now).Usage(doc.Policies["p"], listing.UsageQuery{Period: testDay, Attrs: checkCall(0, "user=a").Body.Check.Items[0].Attrs}, l.f.Time())
	if err != nil {
		l.t.Fatal(err)
	}
	return rows
}

func (l ledgerRun) creditsBilled() (paid int64) {
	for _, u := range l.rows() {
		paid += u.CreditsUsed
	}
	return paid
}
