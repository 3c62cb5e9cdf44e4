//go:build compat

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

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
	twin *framework.Node
}

func (b books) run(nd *framework.Node, script string) {
	b.t.Helper()
	runScript(b.twin.Client, script)
	runScript(nd.Client, script)
}

// setDate moves both calendars to noon of a day, so that no period ends by itself.
func (b books) setDate(nd *framework.Node, day string) {
	b.t.Helper()
	noon, err := time.Parse(time.DateTime, day+" 12:00:00")
	if err != nil {
		b.t.Fatal(err)
	}
	b.run(nd, fmt.Sprint("RL.CLUSTER CALENDAR ", time.Until(noon).Milliseconds(), " -> *"))
}

// totals lists closed and open periods with the release's command line.
func (b books) totals(nd *framework.Node) string {
	b.t.Helper()
	var rows []string
	for _, policy := range []string{"api", "llm", "trial"} {
		for _, period := range []string{"previous", "2031-03-20", "2031-04-20"} {
			out, err := exec.Command(b.rel.bin, "usage", policy, "--period", period, "--format", "csv", "--addr", nd.Addr).CombinedOutput()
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
func (b books) wantTotals(c *framework.Cluster, when, want string) {
	b.t.Helper()
	for _, nd := range slices.Compact([]*framework.Node{c.Nodes[0], c.Nodes[len(c.Nodes)-1]}) {
		c.AwaitCaughtUp(nd)
		var got string
		framework.Eventually(b.t, 20*time.Second, "a listing at "+nd.ID, func() bool {
			got = b.totals(nd)
			return !strings.Contains(got, "TRYAGAIN")
		})
		if got != want {
			b.t.Fatalf("%s, %s lists\n%s\nbut the release lists\n%s", when, nd.ID, got, want)
		}
	}
}

// write fills a closed period and an open one.
func (b books) write(nd *framework.Node) {
	b.t.Helper()
	b.twin.Client.Expect("1", "RL.POLICY SET", billingPolicies)
	nd.Client.Expect("1", "RL.POLICY SET", billingPolicies)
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
func wantRecords(r framework.Client, events string) {
	r.T.Helper()
	r.Expect(events[:strings.Index(events, "] next ")], "RL.EVENTS")
	runScript(r, `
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
		b := books{t, rel, rel.start(t, 1, "").Nodes[0]}
		first, last := c.Nodes[0], c.Nodes[2]
		rel.awaitLevel(c)
		b.write(c.Leader())
		saved, events, backup := b.totals(b.twin), textReply(c.Leader().Client, "RL.EVENTS"), c.Leader().Client.Backup()
		for _, row := range []string{"previous api,quota,customer=gone,", "2031-03-20 api,quota,customer=big,", "2031-04-20 api,quota,customer=vip,"} {
			if !strings.Contains(saved, row) {
				t.Fatalf("the release does not list %s:\n%s", row, saved)
			}
		}

		charged := 0
		grow := func(when string, leader *framework.Node) {
			t.Helper()
			c.MakeLeader(leader)
			for _, nd := range c.Nodes {
				charged += 10
				b.run(nd, fmt.Sprintf(`
					RL.CHECK api customer=acme since=15 COST 10 ID a%d -> [1 *
					RL.CHECK api customer=big plan=pro since=10 COST 10 ID b%[1]d -> [1 *
					RL.CHECK api customer=new%[1]d since=31 COST 900 ID c%[1]d -> [1 *
					RL.CHECK llm customer=acme COST 5 ID d%[1]d HOLD d%[1]d 20m -> [1 *
					RL.COMMIT d%[1]d COST 1 -> 1`, charged))
			}
			b.wantTotals(c, when, b.totals(b.twin))
			leader.Client.Expect(fmt.Sprintf("* used %d held 0 credits * credits_used %d ", 1200+charged, 200+charged), "RL.USAGE api customer=acme PERIOD 2031-04-20")
		}
		upgrade := func(nd *framework.Node) {
			nd.Kill()
			c.Start(nd)
			c.AwaitAllReady()
		}

		rec := framework.NewReceiver(t, nil) // the release's nodes have read the file already
		if err := os.WriteFile(c.ConfigFile, []byte(framework.ReadText(t, c.ConfigFile)+rec.Config("billing")), 0o600); err != nil {
			t.Fatal(err)
		}
		upgrade(first)
		b.wantTotals(c, "with one node upgraded", saved)
		grow("with an upgraded leader", first)
		grow("with the release leading", last)
		grow("with an upgraded leader again", first)
		wantLevel(c, first, rel.entry)
		if rel.entry < correctionsEntry {
			framework.Eventually(t, 20*time.Second, "the webhook waits", func() bool { return strings.Contains(first.Out.String(), "webhooks wait for the upgrade") })
		}
		for _, nd := range c.Others(first) {
			upgrade(nd)
		}
		framework.Eventually(t, 20*time.Second, "the new level", func() bool { return c.Leader().Client.WritesEntry() == framework.ThisEntry })
		grow("after the upgrade", first)
		rec.Await(fmt.Sprint("customer=new", charged))
		wantRecords(b.twin.Client, textReply(b.twin.Client, "RL.EVENTS"))
		wantRecords(c.Leader().Client, events)

		restored := framework.NewCluster(t, 1, framework.PatientLimits)
		nd := restored.Nodes[0]
		if _, stderr, code := framework.RunCLI(t, "snapshot", "restore", backup, "--data-dir", nd.DataDir, "--node", nd.ID, "--config", restored.ConfigFile); code != 0 {
			t.Fatal(stderr)
		}
		restored.StartAll()
		b.wantTotals(restored, "after a restore", saved)
		wantRecords(nd.Client, events)
		runScript(nd.Client, `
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
		rel.awaitLevel(c)
		c.Leader().Client.Expect("1", "RL.POLICY SET", billingPolicies)
		day := func(ago int) string { return time.Now().UTC().AddDate(0, 0, -ago).Format(time.DateOnly) }
		refused := func(nd *framework.Node, want string) {
			framework.Eventually(t, 20*time.Second, nd.ID+" says "+want, func() bool {
				out, problem, code := framework.RunCLI(t, "usage", "api", "--ended-from", day(2), "--ended-before", day(1), "--addr", nd.Addr)
				return code == 2 && out == "" && strings.Contains(problem, want)
			})
		}
		refused(c.Leader(), "does not know --ended-from")
		follower := c.Others(c.Leader())[0]
		follower.Kill()
		c.Start(follower)
		refused(follower, "finish the upgrade")
	})
}

// A release refuses --ended. An upgraded follower answers it, if its leader can confirm that it has caught up.
func TestReleaseNeverIgnoresEnded(t *testing.T) {
	t.Parallel()
	lacksEnded := func(rel release) bool { return rel.entry >= expiryEntry-1 && rel.entry <= expiryEntry }
	runReleasesIf(t, lacksEnded, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		rel.awaitLevel(c)
		old := c.Leader()
		old.Client.Expect("1", "RL.POLICY SET", billingPolicies)
		moveCalendarTo(old.Client, time.March)
		runScript(old.Client, "RL.CHECK api customer=acme since=15 COST 77 ID march -> [1 *")
		moveCalendarTo(old.Client, time.April)
		answers := func(nd *framework.Node, wantCode int, want string) {
			framework.Eventually(t, 20*time.Second, nd.ID+" says "+want, func() bool {
				out, problem, code := framework.RunCLI(t, "usage", "api", "--ended", "--format", "csv", "--addr", nd.Addr)
				return code == wantCode && strings.Contains(out+problem, want)
			})
		}
		answers(old, 2, "does not know --ended:")
		follower := c.Others(old)[0]
		follower.Kill()
		c.Start(follower)
		if rel.entry < expiryEntry {
			answers(follower, 2, "finish the upgrade")
			return
		}
		answers(follower, 0, ",77,0,0,0,2031-03-15T00:00:00Z,2031-04-15T00:00:00Z,")
	})
}
