//go:build compat

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// expiryEntry is the entry version that brought the keys bill and on_expiry. Its release also
// brought the files source and superseded.
const expiryEntry = 6

const expiryPolicies = `
policy.api.refunds = true
policy.api.rule = [{name = "quota", by = "customer", tier_by = "plan", anchor = "since", keep = "400d", bill = "month", notify = [50], tiers = {payg = [], annual = ["fixed:12000/year"], default = ["fixed:100/month"]}}]
policy.llm.on_expiry = "charge"
policy.llm.rule = [{name = "tokens", by = "customer", limits = "fixed:1000/year", charge = "commit", keep = "90d", bill = "month"}]
policy.free.rule = [{name = "tokens", by = "customer", limits = "fixed:1000/year", charge = "commit"}]
`

// writeBills sets the policies, closes a billing period, and leaves the calendar at noon of
// 20 April 2031. The function that it returns checks the totals and goes on with them.
func writeBills(old client) (check func(client)) {
	old.t.Helper()
	old.replies("1", "RL.POLICY SET", expiryPolicies)
	old.moveCalendarTo(time.March)
	old.script(`
		RL.CHECK api customer=yearly plan=annual since=2030-06-15 COST 300 ID march -> [1 12000 11700 *
		RL.CHECK api customer=payg plan=payg since=15 COST 7 ID payg -> [1 *`)
	old.moveCalendarTo(time.April)
	old.script(`
		RL.CHECK api customer=yearly plan=annual since=2030-06-15 COST 40 ID april -> [1 12000 11660 *
		RL.CHECK api customer=grows since=15 COST 60 ID half -> [1 100 40 *`)

	return func(r client) {
		r.t.Helper()
		// A yearly plan and one without limits have monthly totals, and a refund lowers a closed one.
		r.script(`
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
			r.script(step.script)
			if events := r.text("RL.EVENTS POLICY api"); strings.Count(events, "threshold") != step.events {
				r.t.Errorf("want %d threshold events after %s:\n%s", step.events, step.script, events)
			}
		}
	}
}

// writeOpenHolds follows writeBills, and leaves four holds open under on_expiry and one without it.
// The function that it returns settles two of them, and leaves the others to wantChargedOnExpiry.
func writeOpenHolds(old client, prefix string) (settle func(client)) {
	old.t.Helper()
	old.scriptFor(prefix, `
		RL.CHECK llm customer=@ COST 100 ID @committed HOLD @committed 20m -> [1 1000 900 *
		RL.CHECK llm customer=@ COST 200 ID @cancelled HOLD @cancelled 20m -> [1 1000 700 *
		RL.CHECK llm customer=@ COST 30 ID @live HOLD @live 20m -> [1 1000 670 *
		RL.CHECK llm customer=@ COST 4 ID @expired HOLD @expired 1ms -> [1 1000 666 *
		RL.CHECK free customer=@ COST 50 ID @free HOLD @free 20m -> [1 1000 950 *`)
	eventually(old.t, 20*time.Second, "the short hold expires", func() bool {
		return strings.HasPrefix(old.text("RL.CHECK llm customer="+prefix+" PEEK"), "[1 1000 670 ")
	})

	return func(r client) {
		r.t.Helper()
		r.scriptFor(prefix, `
			RL.CHECK llm customer=@ PEEK -> [1 1000 670 *
			RL.COMMIT @committed COST 500 -> 1
			RL.CANCEL @cancelled -> 1
			RL.CHECK llm customer=@ PEEK -> [1 1000 470 *`)
	}
}

// wantChargedOnExpiry lets the remaining holds of writeOpenHolds expire. The leader must charge those
// under on_expiry once, and no other. It needs shortenGrace.
func wantChargedOnExpiry(leader client, prefixes ...string) {
	leader.t.Helper()
	for _, prefix := range prefixes {
		leader.scriptFor(prefix, `
			RL.RENEW @free 1ms -> 1
			RL.RENEW @live 1ms -> 1`)
	}
	for _, prefix := range prefixes {
		eventually(leader.t, time.Minute, "the total of "+prefix+" has the commit and both estimates", func() bool {
			return strings.Contains(leader.text("RL.USAGE llm customer="+prefix+" PERIOD 2031-04-20"), " used 534 ")
		})
		leader.scriptFor(prefix, `
			RL.CHECK llm customer=@ PEEK -> [1 1000 466 *
			RL.CHECK free customer=@ PEEK -> [1 1000 1000 *`)
	}
}

// shortenGrace makes the nodes that start from now on charge a hold a second after it has expired.
// Until then they wait for 30 minutes, so the release charges none.
func shortenGrace(t *testing.T, c *cluster) {
	t.Helper()
	changed := strings.Replace(readText(t, c.file), "id_ttl = '30m'", "id_ttl = '1s'", 1)
	if err := os.WriteFile(c.file, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Each build in turn leads, and settles the holds that the other one made.
func TestReleaseBillsAndHoldsSurviveRollingUpgrade(t *testing.T) {
	forEachReleaseSince(t, expiryEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		first, last := c.nodes[0], c.nodes[2]
		upgrade := func(nd *node) {
			nd.terminate()
			c.start(nd)
			c.awaitDecides(nd)
		}
		c.makeLeader(last)
		eventually(t, 20*time.Second, "the release's level", func() bool { return last.r.writesEntry() == rel.entry })
		checkBills, settleOld := writeBills(last.r), writeOpenHolds(last.r, "old")

		upgrade(first)
		c.makeLeader(first)
		settleOld(first.r)
		settleNew := writeOpenHolds(first.r, "new")
		c.makeLeader(last)
		settleNew(last.r)

		shortenGrace(t, c)
		for _, nd := range c.nodes { // the first restarts for the new setting
			upgrade(nd)
		}
		eventually(t, 20*time.Second, "this build's level", func() bool { return c.leader().r.writesEntry() == thisEntry })
		checkBills(c.leader().r)
		wantChargedOnExpiry(c.leader().r, "old", "new")
		c.awaitSameHash(c.nodes...)
	})
}

// The release restores a backup in place of the first node, and this build takes over all three directories.
func TestReleaseRestoredDirectoryOpens(t *testing.T) {
	forEachReleaseSince(t, expiryEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		restored, superseded, unaware := c.nodes[0], c.nodes[1], c.nodes[2]
		leader := c.leader()
		eventually(t, 20*time.Second, "the release's level", func() bool { return leader.r.writesEntry() == rel.entry })
		checkBills, settleInBackup := writeBills(leader.r), writeOpenHolds(leader.r, "backup")
		backup := filepath.Join(t.TempDir(), "backup")
		if err := os.Rename(leader.r.backup(), backup); err != nil { // out of the data directory
			t.Fatal(err)
		}
		c.awaitSameHash(c.nodes...)
		for _, nd := range c.nodes {
			nd.kill()
		}

		if err := os.RemoveAll(restored.data); err != nil {
			t.Fatal(err)
		}
		rel.restore(c, restored, backup)
		c.startBuild(rel.bin, restored)
		c.awaitDecides(restored)
		settleInLog := writeOpenHolds(restored.r, "log")
		c.startBuild(rel.bin, superseded)
		superseded.wantSuperseded()
		restored.kill()

		// No other node runs, so only the release's file superseded can stop this one.
		c.start(superseded)
		superseded.wantSuperseded()

		// Only the release's file source says that the restored cluster replaces that of the third node.
		shortenGrace(t, c)
		c.start(restored)
		c.awaitDecides(restored)
		c.start(unaware)
		unaware.wantSuperseded()

		c.wantLevel(restored, thisEntry)
		checkBills(restored.r)
		settleInBackup(restored.r)
		settleInLog(restored.r)
		wantChargedOnExpiry(restored.r, "backup", "log")
	})
}

// wantSuperseded waits for the process to exit as a superseded node does.
func (p *process) wantSuperseded() {
	p.t.Helper()
	p.wantRefusal("the data directory is superseded")
	if code := p.exitCode(); code != 3 {
		p.t.Errorf("%s ended with code %d, want 3", p.name, code)
	}
}
