//go:build compat

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// billingEntry is the entry version that brought bans, credits, totals, events, sets and the SDKs.
const billingEntry = 4

const billingPolicies = `
policy.api.rule = [{name = "quota", by = "customer", tier_by = "plan", anchor = "since", notify = [80], keep = "400d", tiers = {pro = ["fixed:5000/month", "fixed:2000/day"], default = ["fixed:1000/month"]}}]
policy.llm.attributes = {ip = "ip"}
policy.llm.rule = [{name = "tokens", by = "customer", limits = "fixed:100/month,tz=Asia/Dhaka", charge = "commit", keep = "90d"}]
policy.trial.rule = [{name = "watch", by = "customer", limits = "fixed:1000/month", mode = "flag", keep = "90d"}]
`

// books sends the same commands to a cluster and to a twin that stays on the release, whose
// totals are the reference.
type books struct {
	t    *testing.T
	rel  release
	twin *node
}

func (b books) run(nd *node, script string) {
	b.t.Helper()
	b.twin.r.script(script)
	nd.r.script(script)
}

// setDate moves both calendars to noon of a day, so that no period ends by itself.
func (b books) setDate(nd *node, day string) {
	b.t.Helper()
	noon, err := time.Parse(time.DateTime, day+" 12:00:00")
	if err != nil {
		b.t.Fatal(err)
	}
	b.run(nd, fmt.Sprint("RL.CLUSTER CALENDAR ", time.Until(noon).Milliseconds(), " -> *"))
}

// totals lists closed and open periods with the release's command line.
func (b books) totals(nd *node) string {
	b.t.Helper()
	var rows []string
	for _, policy := range []string{"api", "llm", "trial"} {
		for _, period := range []string{"previous", "2031-03-20", "2031-04-20"} {
			out, err := exec.Command(b.rel.bin, "usage", policy, "--period", period, "--format", "csv", "--addr", nd.resp).CombinedOutput()
			if err != nil {
				return fmt.Sprintf("%v: %s", err, out)
			}
			for row := range strings.Lines(string(out)) {
				rows = append(rows, period+" "+row)
			}
		}
	}
	slices.Sort(rows)
	return strings.Join(slices.Compact(rows), "")
}

// wantTotals asks the nodes that are upgraded first and last.
func (b books) wantTotals(c *cluster, when, want string) {
	b.t.Helper()
	for _, nd := range slices.Compact([]*node{c.nodes[0], c.nodes[len(c.nodes)-1]}) {
		c.awaitCaughtUp(nd)
		var got string
		eventually(b.t, 20*time.Second, "a listing at "+nd.id, func() bool {
			got = b.totals(nd)
			return !strings.Contains(got, "TRYAGAIN")
		})
		if got != want {
			b.t.Fatalf("%s, %s lists\n%s\nbut the release lists\n%s", when, nd.id, got, want)
		}
	}
}

// write fills a closed period and an open one.
func (b books) write(nd *node) {
	b.t.Helper()
	b.twin.r.replies("1", "RL.POLICY SET", billingPolicies)
	nd.r.replies("1", "RL.POLICY SET", billingPolicies)
	b.setDate(nd, "2031-03-20")
	b.run(nd, `
		RL.CHECK api customer=acme since=15 COST 300 -> [1 *
		RL.CHECK api customer=gone since=1 COST 7 -> [1 *
		RL.CHECK api customer=big plan=pro since=10 COST 1500 -> [1 *
		RL.CHECK llm customer=acme COST 40 -> [1 *`)
	b.setDate(nd, "2031-04-20")
	b.run(nd, `
		RL.POLICY RESET api quota customer=acme -> *
		RL.POLICY RESET llm tokens customer=acme -> *
		RL.CREDIT ADD api quota customer=acme UNITS 500 ID paid NOTE order -> *granted 1
		RL.CREDIT ADD api quota customer=acme UNITS 9 ID revoked -> *granted 1
		RL.CREDIT REVOKE api quota customer=acme ID revoked -> 9
		RL.CHECK api customer=acme since=15 COST 1200 ID stored -> [1 1500 300 *
		RL.CHECK api customer=big plan=pro since=10 COST 30 -> [1 *
		RL.POLICY OVERRIDE api quota customer=vip LIMITS unlimited TTL 1d -> OK
		RL.CHECK api customer=vip since=15 COST 70000 -> [1 *
		RL.POLICY OVERRIDE api quota customer=more LIMITS fixed:2000/month TTL 1d -> OK
		RL.CHECK api customer=more since=15 COST 1100 -> [1 *
		RL.CHECK trial customer=acme COST 400 -> [1 *
		RL.CHECK llm customer=acme COST 10 ID done HOLD done 20m -> [1 *
		RL.COMMIT done COST 12 -> 1
		RL.CHECK llm customer=held COST 50 ID live HOLD live 20m -> [1 100 50 *
		RL.BAN ADD api customer=mallory NOTE abuse -> *
		RL.BAN ADD * ip=192.0.2.0/24 TTL 1d -> *
		SADD set a b c -> 3`)
}

// wantRecords checks everything but the totals, and ends the live hold.
func wantRecords(r client, events string) {
	r.t.Helper()
	r.replies(events[:strings.Index(events, "] next ")], "RL.EVENTS")
	r.script(`
		RL.CHECK api customer=mallory since=1 -> [0 *banned
		RL.CHECK llm customer=other ip=192.0.2.7 -> [0 *banned
		RL.BAN LIST -> *abuse
		RL.CHECK api customer=acme since=15 COST 1200 ID stored -> [1 1500 300 *
		RL.CHECK api customer=acme since=15 COST 5 ID stored -> ERR
		RL.CREDIT ADD api quota customer=acme UNITS 500 ID paid -> *note order*granted 0
		RL.CREDIT ADD api quota customer=acme UNITS 9 ID revoked -> *granted 0
		RL.COMMIT done -> 0
		RL.CHECK llm customer=held PEEK -> [1 100 50 *
		RL.COMMIT live COST 20 -> 1
		RL.CHECK llm customer=held PEEK -> [1 100 80 *
		RL.USAGE llm customer=held PERIOD 2031-04-20 -> * used 20 held
		SADD set c d -> 1
		SCARD set -> 4`)
}

func TestReleaseTotalsSurviveAndGrow(t *testing.T) {
	forEachReleaseSince(t, billingEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		b := books{t, rel, rel.start(t, 1, "").nodes[0]}
		first, last := c.nodes[0], c.nodes[2]
		eventually(t, 20*time.Second, "the release's level", func() bool { return c.leader().r.writesEntry() == rel.entry })
		b.write(c.leader())
		saved, events, backup := b.totals(b.twin), c.leader().r.text("RL.EVENTS"), c.leader().r.backup()
		for _, row := range []string{"previous api,quota,customer=gone,", "2031-03-20 api,quota,customer=big,", "2031-04-20 api,quota,customer=vip,"} {
			if !strings.Contains(saved, row) {
				t.Fatalf("the release does not list %s:\n%s", row, saved)
			}
		}

		charged := 0
		grow := func(when string, leader *node) {
			t.Helper()
			c.makeLeader(leader)
			for _, nd := range c.nodes {
				charged += 10
				b.run(nd, fmt.Sprintf(`
					RL.CHECK api customer=acme since=15 COST 10 ID a%d -> [1 *
					RL.CHECK api customer=big plan=pro since=10 COST 10 ID b%[1]d -> [1 *
					RL.CHECK api customer=new%[1]d since=31 COST 900 ID c%[1]d -> [1 *
					RL.CHECK llm customer=acme COST 5 ID d%[1]d HOLD d%[1]d 20m -> [1 *
					RL.COMMIT d%[1]d COST 1 -> 1`, charged))
			}
			b.wantTotals(c, when, b.totals(b.twin))
			leader.r.replies(fmt.Sprintf("* used %d held 0 credits * credits_used %d ", 1200+charged, 200+charged), "RL.USAGE api customer=acme PERIOD 2031-04-20")
		}
		upgrade := func(nd *node) {
			nd.kill()
			c.start(nd)
			c.awaitAllDecide()
		}

		rec := newReceiver(t, nil) // the release's nodes have read the file already
		if err := os.WriteFile(c.file, []byte(readText(t, c.file)+rec.table("billing")), 0o600); err != nil {
			t.Fatal(err)
		}
		upgrade(first)
		b.wantTotals(c, "with one node upgraded", saved)
		grow("with an upgraded leader", first)
		grow("with the release leading", last)
		grow("with an upgraded leader again", first)
		c.wantLevel(first, rel.entry)
		if rel.entry < correctionsEntry {
			eventually(t, 20*time.Second, "the webhook waits", func() bool { return strings.Contains(first.out.String(), "webhooks wait for the upgrade") })
		}
		for _, nd := range c.others(first) {
			upgrade(nd)
		}
		eventually(t, 20*time.Second, "the new level", func() bool { return c.leader().r.writesEntry() == thisEntry })
		grow("after the upgrade", first)
		rec.await(fmt.Sprint("customer=new", charged))
		wantRecords(b.twin.r, b.twin.r.text("RL.EVENTS"))
		wantRecords(c.leader().r, events)

		restored := newCluster(t, 1, patientLimits)
		nd := restored.nodes[0]
		if _, stderr, code := limitd(t, "snapshot", "restore", backup, "--data-dir", nd.data, "--node", nd.id, "--config", restored.file); code != 0 {
			t.Fatal(stderr)
		}
		restored.startAll()
		b.wantTotals(restored, "after a restore", saved)
		wantRecords(nd.r, events)
		nd.r.script(`
			RL.CHECK api customer=acme since=15 COST 10 -> [1 1500 290 *
			RL.USAGE api customer=acme PERIOD 2031-04-20 -> * used 1210 held 0 credits * credits_used 210 *`)
	})
}

// A release that does not know the range must refuse it, whether it answers or only leads.
func TestReleaseNeverIgnoresARangeOfEndDates(t *testing.T) {
	t.Parallel()
	lacksRange := func(rel release) bool { return rel.entry >= billingEntry && rel.entry < expiryEntry }
	runReleasesIf(t, lacksRange, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		eventually(t, 20*time.Second, "the release's level", func() bool { return c.leader().r.writesEntry() == rel.entry })
		c.leader().r.replies("1", "RL.POLICY SET", billingPolicies)
		day := func(ago int) string { return time.Now().UTC().AddDate(0, 0, -ago).Format(time.DateOnly) }
		refused := func(nd *node, want string) {
			eventually(t, 20*time.Second, nd.id+" says "+want, func() bool {
				out, problem, code := limitd(t, "usage", "api", "--ended-from", day(2), "--ended-before", day(1), "--addr", nd.resp)
				return code == 2 && out == "" && strings.Contains(problem, want)
			})
		}
		refused(c.leader(), "does not know --ended-from")
		follower := c.others(c.leader())[0]
		follower.kill()
		c.start(follower)
		refused(follower, "finish the upgrade")
	})
}

// A release refuses --ended. An upgraded follower answers it, if its leader can confirm that it has caught up.
func TestReleaseNeverIgnoresEnded(t *testing.T) {
	t.Parallel()
	lacksEnded := func(rel release) bool { return rel.entry >= expiryEntry-1 && rel.entry <= expiryEntry }
	runReleasesIf(t, lacksEnded, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		eventually(t, 20*time.Second, "the release's level", func() bool { return c.leader().r.writesEntry() == rel.entry })
		old := c.leader()
		old.r.replies("1", "RL.POLICY SET", billingPolicies)
		old.r.moveCalendarTo(time.March)
		old.r.script("RL.CHECK api customer=acme since=15 COST 77 ID march -> [1 *")
		old.r.moveCalendarTo(time.April)
		answers := func(nd *node, wantCode int, want string) {
			eventually(t, 20*time.Second, nd.id+" says "+want, func() bool {
				out, problem, code := limitd(t, "usage", "api", "--ended", "--format", "csv", "--addr", nd.resp)
				return code == wantCode && strings.Contains(out+problem, want)
			})
		}
		answers(old, 2, "does not know --ended:")
		follower := c.others(old)[0]
		follower.kill()
		c.start(follower)
		if rel.entry < expiryEntry {
			answers(follower, 2, "finish the upgrade")
			return
		}
		answers(follower, 0, ",77,0,0,0,2031-03-15T00:00:00Z,2031-04-15T00:00:00Z,")
	})
}
