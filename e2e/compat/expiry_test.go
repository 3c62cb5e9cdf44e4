//go:build compat

package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

const expiryPolicies = `
policy.api.refunds = true
policy.api.rule = [{name = "quota", by = "customer", tier_by = "plan", anchor = "since", keep = "400d", bill = "month", notify = [50], tiers = {payg = [], annual = ["fixed:12000/year"], default = ["fixed:100/month"]}}]
policy.llm.on_expiry = "charge"
policy.llm.rule = [{name = "tokens", by = "customer", limits = "fixed:1000/year", charge = "commit", keep = "90d", bill = "month"}]
policy.free.rule = [{name = "tokens", by = "customer", limits = "fixed:1000/year", charge = "commit"}]
`

// writeBills sets the policies, closes a billing period, and leaves the calendar at noon of
// 20 April 2031. The function that it returns checks the totals and goes on with them.
func writeBills(old framework.Client) (check func(framework.Client)) {
	old.T.Helper()
	old.Expect("1", "RL.POLICY SET", expiryPolicies)
	moveCalendarTo(old, time.March)
	runScript(old, `
		RL.CHECK api customer=yearly plan=annual since=2030-06-15 COST 300 ID march -> [1 12000 11700 *
		RL.CHECK api customer=payg plan=payg since=15 COST 7 ID payg -> [1 *`)
	moveCalendarTo(old, time.April)
	runScript(old, `
		RL.CHECK api customer=yearly plan=annual since=2030-06-15 COST 40 ID april -> [1 12000 11660 *
		RL.CHECK api customer=grows since=15 COST 60 ID half -> [1 100 40 *`)

	return func(r framework.Client) {
		r.T.Helper()
		// A yearly plan and one without limits have monthly totals, and a refund lowers a closed one.
		runScript(r, `
			RL.USAGE api customer=payg PERIOD 2031-03-20 -> * used 7 * period_start 2031-03-15T00:00:00Z period_end 2031-04-15T00:00:00Z *
			RL.USAGE api customer=yearly ENDEDFROM 2031-04-01 ENDEDBEFORE 2031-04-16 -> * used 300 * period_end 2031-04-15T00:00:00Z *
			RL.CHECK api customer=yearly plan=annual since=2030-06-15 COST 2 ID later -> [1 12000 11658 *
			RL.CHECK api customer=yearly plan=annual since=2030-06-15 COST 300 ID march REFUND -> [refunded 1 units 300
			RL.USAGE api customer=yearly PERIOD 2031-03-20 -> * used 0 *
			RL.USAGE api customer=yearly PERIOD 2031-04-20 -> * used 42 * period_start 2031-04-15T00:00:00Z period_end 2031-05-15T00:00:00Z *`)

		// The total knows that its event was for half of 100, so only half of a larger limit raises another.
		for _, step := range []struct {
			script string
			events int
		}{
			{"RL.CHECK api customer=grows since=15 COST 1 ID again -> [1 100 39 *", 1},
			{`RL.POLICY OVERRIDE api quota customer=grows LIMITS fixed:200/month TTL 1d -> OK
			RL.CHECK api customer=grows since=15 COST 50 ID larger -> [1 200 89 *`, 2},
		} {
			runScript(r, step.script)
			if events := textReply(r, "RL.EVENTS POLICY api"); strings.Count(events, "threshold") != step.events {
				r.T.Errorf("want %d threshold events after %s:\n%s", step.events, step.script, events)
			}
		}
	}
}

// writeOpenHolds follows writeBills, and leaves four holds open under on_expiry and one without it.
// The function that it returns settles two of them, and leaves the others to wantChargedOnExpiry.
func (rel release) writeOpenHolds(old framework.Client, prefix string) (settle func(framework.Client)) {
	old.T.Helper()
	runScriptFor(old, prefix, `
		RL.CHECK llm customer=@ COST 100 ID @committed HOLD @committed 20m -> [1 1000 900 *
		RL.CHECK llm customer=@ COST 200 ID @cancelled HOLD @cancelled 20m -> [1 1000 700 *
		RL.CHECK llm customer=@ COST 30 ID @live HOLD @live 20m -> [1 1000 670 *
		RL.CHECK llm customer=@ COST 4 ID @expired HOLD @expired 1ms -> [1 1000 666 *
		RL.CHECK free customer=@ COST 50 ID @free HOLD @free 20m -> [1 1000 950 *`)
	left := 670
	if rel.entry >= slotsEntry { // the expired hold keeps its units until it is charged
		left -= 4
	}
	framework.Eventually(old.T, 20*time.Second, "the short hold expires", func() bool {
		return strings.HasPrefix(textReply(old, "RL.CHECK llm customer="+prefix+" PEEK"), fmt.Sprintf("[1 1000 %d ", left))
	})

	return func(r framework.Client) {
		r.T.Helper()
		runScriptFor(r, prefix, fmt.Sprintf(`
			RL.CHECK llm customer=@ PEEK -> [1 1000 %d *
			RL.COMMIT @committed COST 500 -> 1
			RL.CANCEL @cancelled -> 1
			RL.CHECK llm customer=@ PEEK -> [1 1000 %d *`, left, left-200))
	}
}

// wantChargedOnExpiry lets the remaining holds of writeOpenHolds expire. The leader must charge those
// under on_expiry once, and no other. It needs shortenGrace.
func wantChargedOnExpiry(leader framework.Client, prefixes ...string) {
	leader.T.Helper()
	for _, prefix := range prefixes {
		runScriptFor(leader, prefix, `
			RL.RENEW @free 1ms -> 1
			RL.RENEW @live 1ms -> 1`)
	}
	for _, prefix := range prefixes {
		framework.Eventually(leader.T, time.Minute, "the total of "+prefix+" has the commit and both estimates", func() bool {
			return strings.Contains(textReply(leader, "RL.USAGE llm customer="+prefix+" PERIOD 2031-04-20"), " used 534 ")
		})
		runScriptFor(leader, prefix, `
			RL.CHECK llm customer=@ PEEK -> [1 1000 466 *
			RL.CHECK free customer=@ PEEK -> [1 1000 1000 *`)
	}
}

// shortenGrace makes the nodes that start from now on charge a hold a second after it has expired.
// Until then they wait for 30 minutes, so the release charges none.
func shortenGrace(t *testing.T, c *framework.Cluster) {
	t.Helper()
	changed := strings.Replace(framework.ReadText(t, c.ConfigFile), "id_ttl = '30m'", "id_ttl = '1s'", 1)
	if err := os.WriteFile(c.ConfigFile, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Each build in turn leads, and settles the holds that the other one made.
func TestReleaseBillsAndHoldsSurviveRollingUpgrade(t *testing.T) {
	forEachReleaseSince(t, expiryEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		first, last := c.Nodes[0], c.Nodes[2]
		upgrade := func(nd *framework.Node) {
			nd.Terminate()
			c.Start(nd)
			c.AwaitReady(nd)
		}
		c.MakeLeader(last)
		framework.Eventually(t, 20*time.Second, "the release's level", func() bool { return last.Client.WritesEntry() == rel.entry })
		checkBills, settleOld := writeBills(last.Client), rel.writeOpenHolds(last.Client, "old")

		upgrade(first)
		c.MakeLeader(first)
		settleOld(first.Client)
		settleNew := rel.writeOpenHolds(first.Client, "new")
		c.MakeLeader(last)
		settleNew(last.Client)

		shortenGrace(t, c)
		for _, nd := range c.Nodes { // the first restarts for the new setting
			upgrade(nd)
		}
		framework.Eventually(t, 20*time.Second, "this build's level", func() bool { return c.Leader().Client.WritesEntry() == framework.ThisEntry })
		checkBills(c.Leader().Client)
		wantChargedOnExpiry(c.Leader().Client, "old", "new")
		c.AwaitSameHash(c.Nodes...)
	})
}

// The release restores a backup in place of the first node, and this build takes over all three directories.
func TestReleaseRestoredDirectoryOpens(t *testing.T) {
	forEachReleaseSince(t, expiryEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		restored, superseded, unaware := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		leader := c.Leader()
		framework.Eventually(t, 20*time.Second, "the release's level", func() bool { return leader.Client.WritesEntry() == rel.entry })
		checkBills, settleInBackup := writeBills(leader.Client), rel.writeOpenHolds(leader.Client, "backup")
		backup := filepath.Join(t.TempDir(), "backup")
		if err := os.Rename(leader.Client.Backup(), backup); err != nil { // out of the data directory
			t.Fatal(err)
		}
		c.AwaitSameHash(c.Nodes...)
		for _, nd := range c.Nodes {
			nd.Kill()
		}

		if err := os.RemoveAll(restored.DataDir); err != nil {
			t.Fatal(err)
		}
		rel.restore(c, restored, backup)
		c.StartBuild(rel.bin, restored)
		c.AwaitReady(restored)
		settleInLog := rel.writeOpenHolds(restored.Client, "log")
		c.StartBuild(rel.bin, superseded)
		wantSuperseded(superseded.Process)
		restored.Kill()

		// No other node runs, so only the release's file superseded can stop this one.
		c.Start(superseded)
		wantSuperseded(superseded.Process)

		// Only the release's file source says that the restored cluster replaces that of the third node.
		shortenGrace(t, c)
		c.Start(restored)
		c.AwaitReady(restored)
		c.Start(unaware)
		wantSuperseded(unaware.Process)

		wantLevel(c, restored, framework.ThisEntry)
		checkBills(restored.Client)
		settleInBackup(restored.Client)
		settleInLog(restored.Client)
		wantChargedOnExpiry(restored.Client, "backup", "log")
	})
}

// wantSuperseded waits for the process to exit as a superseded node does.
func wantSuperseded(p *framework.Process) {
	p.T.Helper()
	wantRefusal(p, "the data directory is superseded")
	if code := p.ExitCode(); code != 3 {
		p.T.Errorf("%s ended with code %d, want 3", p.Name, code)
	}
}
