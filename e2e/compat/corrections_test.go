//go:build compat

package compat

import (
	"testing"
	"time"

	"limitd/e2e/framework"
)

const correctionPolicies = `
policy.api.refunds = true
policy.api.rule = [{name = "quota", by = "customer", tier_by = "plan", anchor = "since", keep = "400d", tiers = {pro = ["fixed:500/month"], default = ["fixed:100/month"]}}]
policy.llm.refunds = true
policy.llm.rule = [{name = "tokens", by = "customer", tier_by = "plan", anchor = "since", charge = "commit", keep = "90d", tiers = {pro = ["fixed:500/month"], default = ["fixed:100/month"]}}]
policy.forced.refunds = true
policy.forced.rule = [{name = "quota", by = "customer", limits = "fixed:100/month", charge = "force", keep = "90d"}]
policy.brief.rule = [{name = "quota", by = "customer", anchor = "since", limits = "fixed:100/month", keep = "1d"}]
policy.edge.refunds = true
policy.edge.regional = "25%"
policy.edge.rule = [{name = "quota", by = "customer", limits = "fixed:100/month", keep = "90d"}]
policy.marker.rule = [{name = "once", by = "name", limits = "fixed:1/year", notify = [100]}]
`

// writePeriods sets the policies, closes a billing period, and leaves the calendar at noon of
// 20 April 2031. The function that it returns checks the periods and goes on with them.
func writePeriods(old framework.Client) (check func(framework.Client)) {
	old.T.Helper()
	old.Expect("1", "RL.POLICY SET", correctionPolicies)
	moveCalendarTo(old, time.March)
	runScript(old, `
		RL.CHECK api customer=acme plan=pro since=15 COST 300 ID march -> [1 500 200 *
		RL.CHECK brief customer=acme since=15 COST 7 ID brief -> [1 *`)
	moveCalendarTo(old, time.April)
	runScript(old, `
		RL.ADJUST api quota customer=acme UNITS -50 ID closed PERIOD 2031-03-20 -> [adjusted 1 * used 250 *
		RL.POLICY RESET brief quota customer=acme -> *`)

	return func(r framework.Client) {
		r.T.Helper()
		// The new total takes the tier and the billing day that were stored in March.
		runScript(r, `
			RL.ADJUST api quota customer=acme UNITS -50 ID closed PERIOD 2031-03-20 -> [adjusted 0 *
			RL.USAGE api customer=acme PERIOD previous -> * used 250 *
			RL.ADJUST api quota customer=acme UNITS 4 ID open -> [adjusted 1 * limit fixed:500/month,day=15 * used 4 *`)

		// March's total is no longer kept, but its period still decides where the next one starts.
		runScript(r, `
			RL.CHECK brief customer=acme since=25 COST 3 ID later -> [1 100 97 *
			RL.USAGE brief customer=acme PERIOD 2031-04-20 -> * used 3 * period_start 2031-04-15T00:00:00Z period_end 2031-05-25T00:00:00Z *`)
	}
}

// writeCorrections is writeSample for the other records of correctionsEntry that need no further
// process. It follows writePeriods.
func writeCorrections(old framework.Client, prefix string) (check func(framework.Client)) {
	old.T.Helper()
	var checks []func(framework.Client)
	for _, sample := range correctionSamples {
		runScriptFor(old, prefix, sample.write)
		checks = append(checks, func(r framework.Client) { runScriptFor(r, prefix, sample.check) })
	}
	runScriptFor(old, prefix, "RL.DRAIN @paused 50/1s FOR 2h -> [1 50 0 *")

	return func(r framework.Client) {
		r.T.Helper()
		for _, check := range checks {
			check(r)
		}
		runScriptFor(r, prefix, "RL.DRAIN @paused 50/1s FOR 1s -> [1 50 0 *") // the latest end wins
		reply := r.Ints("RL.TAKE", prefix+"paused", "50/1s")
		if wait := time.Duration(reply[3]) * time.Millisecond; reply[0] != 0 || wait < time.Hour || wait > 2*time.Hour {
			r.T.Errorf("a call under a pause of 2 h got %v", reply)
		}
	}
}

var correctionSamples = []struct{ write, check string }{
	{ // A check is refunded once, with its credits and its total.
		write: `
			RL.CREDIT ADD api quota customer=@refund UNITS 50 ID @grant -> *granted 1
			RL.CHECK api customer=@refund since=15 COST 10 ID @kept -> [1 150 140 *
			RL.CHECK api customer=@refund since=15 COST 20 ID @refunded -> [1 150 120 *
			RL.CHECK api customer=@refund since=15 COST 20 ID @refunded REFUND -> [refunded 1 units 20
			RL.CHECK api customer=@refund since=15 COST 120 ID @refundable -> [1 150 20 *`,
		check: `
			RL.CHECK api customer=@refund since=15 COST 20 ID @refunded REFUND -> [refunded 0 *
			RL.CHECK api customer=@refund since=15 COST 120 ID @refundable -> [1 150 20 *
			RL.USAGE api customer=@refund PERIOD 2031-04-20 -> * used 130 held 0 credits 0 credits_used 30 *
			RL.CHECK api customer=@refund since=15 COST 120 ID @refundable REFUND -> [refunded 1 units 120
			RL.CHECK api customer=@refund since=15 COST 120 ID @refundable REFUND -> [refunded 0 *
			RL.CHECK api customer=@refund since=15 PEEK -> [1 150 140 *
			RL.USAGE api customer=@refund PERIOD 2031-04-20 -> * used 10 held 0 credits 0 credits_used 0 *`,
	},
	{ // Holds of version 2 are committed under their tier and billing day, and are refunded by ID or by name.
		write: `
			RL.CHECK llm customer=@holds plan=pro since=10 COST 200 ID @live HOLD @live 20m -> [1 500 300 *
			RL.CHECK llm customer=@holds plan=pro since=10 COST 40 HOLD @done 20m -> [1 500 260 *
			RL.COMMIT @done COST 30 -> 1
			RL.CHECK llm customer=@holds plan=pro since=10 COST 5 ID @unwanted HOLD @unwanted 20m -> [1 500 265 *
			RL.POLICY OVERRIDE llm tokens customer=@vip LIMITS unlimited TTL 1d -> OK
			RL.CHECK llm customer=@vip since=10 COST 900 ID @vip HOLD @vip 20m -> [1 *`,
		check: `
			RL.CHECK llm customer=@holds plan=pro since=10 PEEK -> [1 500 265 *
			RL.COMMIT @done -> 0
			RL.COMMIT @live COST 150 -> 1
			RL.USAGE llm customer=@holds PERIOD 2031-04-20 -> * limit fixed:500/month,day=10 capacity 500 used 180 *
			RL.CHECK llm customer=@holds plan=pro since=10 COST 40 HOLD @done 20m REFUND -> [refunded 1 units 30
			RL.CHECK llm customer=@holds plan=pro since=10 COST 40 HOLD @done 20m REFUND -> [refunded 0 *
			RL.CHECK llm customer=@holds plan=pro since=10 COST 5 ID @unwanted HOLD @unwanted 20m REFUND -> [refunded 1 *
			RL.CHECK llm customer=@holds plan=pro since=10 PEEK -> [1 500 350 *
			RL.COMMIT @vip -> 1
			RL.USAGE llm customer=@vip PERIOD 2031-04-20 -> * used 900 *`,
	},
	{ // An adjustment's ID is remembered.
		write: `
			RL.CHECK api customer=@adjust since=15 COST 80 ID @billed -> [1 *
			RL.ADJUST api quota customer=@adjust UNITS -30 ID @ticket -> [adjusted 1 * used 50 *`,
		check: `
			RL.ADJUST api quota customer=@adjust UNITS -30 ID @ticket -> [adjusted 0 *
			RL.ADJUST api quota customer=@adjust UNITS -31 ID @ticket -> ERR this ID has adjusted
			RL.ADJUST api quota customer=@adjust UNITS 5 ID @another -> [adjusted 1 * used 55 *`,
	},
	{ // Refunded credits pay for the excess of a later call that was forced past the limit.
		write: `
			RL.CREDIT ADD forced quota customer=@excess UNITS 50 ID @grant -> *granted 1
			RL.CHECK forced customer=@excess COST 100 ID @allowance -> [1 *
			RL.CHECK forced customer=@excess COST 50 ID @credits -> [1 *
			RL.CHECK forced customer=@excess COST 20 ID @overrun -> [1 *`,
		check: `
			RL.CHECK forced customer=@excess COST 50 ID @credits REFUND -> [refunded 1 units 50
			RL.USAGE forced customer=@excess PERIOD 2031-04-20 -> * used 120 held 0 credits 0 credits_used 20 *
			RL.CREDIT LIST forced quota customer=@excess -> * remaining 30 *`,
	},
	{ // A drained limit stays drained.
		write: `RL.DRAIN @drained log:100/1d TO 7 -> [1 100 7 *`,
		check: `RL.TAKE @drained log:100/1d ID @drained -> [1 100 6 *`,
	},
}

// startCorrections starts voters of the release with a webhook, and a regional node.
func (r release) startCorrections(t *testing.T, voters int) (c *framework.Cluster, far *framework.Node, hook *webhookFeed) {
	t.Helper()
	hook = newWebhookFeed(t)
	c = r.start(t, voters, hook.Config("billing"))
	far = c.NewJoiner("far", c.Nodes[0], "--non-voter", "--simulate-distance", regionalDistance)
	c.StartBuild(r.bin, far)
	c.AwaitReady(far)
	framework.Eventually(t, 20*time.Second, "the release's level", func() bool { return c.Leader().Client.WritesEntry() == r.entry })
	return c, far, hook
}

func TestReleaseCorrectionsOpen(t *testing.T) {
	forEachReleaseSince(t, correctionsEntry, func(t *testing.T, rel release) {
		for _, source := range []string{"log", "snapshot", "backup"} {
			t.Run(source, func(t *testing.T) {
				t.Parallel()
				openCorrections(t, rel, source)
			})
		}
	})
}

func openCorrections(t *testing.T, rel release, source string) {
	c, far, hook := rel.startCorrections(t, 1)
	nd := c.Nodes[0]
	checks := []func(framework.Client){writePeriods(nd.Client), writeCorrections(nd.Client, ""), writeReports(nd.Client, far.Client, "")}
	hook.leaveBacklog(c)
	var backup string
	if source != "log" {
		backup = nd.Client.Backup() // it takes a snapshot too
	}
	nd.Kill()

	if source == "backup" {
		far.Kill() // it is no member of the restored cluster
		c = framework.NewCluster(t, 1, hook.Config("billing")+framework.PatientLimits)
		nd = c.Nodes[0]
		if _, stderr, code := framework.RunCLI(t, "snapshot", "restore", backup, "--data-dir", nd.DataDir, "--node", nd.ID, "--config", c.ConfigFile); code != 0 {
			t.Fatal(stderr)
		}
	}
	c.StartAll()
	for _, check := range checks {
		check(nd.Client)
	}
	hook.wantResumed(nd)
	if source != "backup" { // the release's non-voter continues its stream of reports
		writeReports(nd.Client, far.Client, "after:")(nd.Client)
	}
}

// Each build in turn leads, and continues what the other one wrote.
func TestReleaseCorrectionsSurviveRollingUpgrade(t *testing.T) {
	forEachReleaseSince(t, correctionsEntry, func(t *testing.T, rel release) {
		c, far, hook := rel.startCorrections(t, 3)
		first, second, last := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		upgrade := func(nd *framework.Node) {
			nd.Terminate()
			c.Start(nd)
			c.AwaitReady(nd)
		}
		// handOver writes under the present leader, and checks under the next one.
		handOver := func(prefix string, next *framework.Node, meanwhile func()) {
			t.Helper()
			leader := c.Leader()
			checks := []func(framework.Client){writeCorrections(leader.Client, prefix), writeReports(leader.Client, far.Client, prefix)}
			hook.leaveBacklog(c)
			meanwhile()
			c.MakeLeader(next)
			for _, check := range checks {
				check(next.Client)
			}
			hook.wantResumed(next)
		}

		c.MakeLeader(last)
		checkPeriods := writePeriods(last.Client)
		checkOldest := writeCorrections(last.Client, "oldest:")
		handOver("release:", first, func() { upgrade(first) })
		// The release's regional node reports to this build.
		handOver("old-far:", last, func() { upgrade(far) })
		// This build's regional node reports to the release.
		handOver("new-far:", first, func() {
			upgrade(second)
			upgrade(last)
		})

		framework.Eventually(t, 20*time.Second, "this build's level", func() bool { return c.Leader().Client.WritesEntry() == framework.ThisEntry })
		checkPeriods(first.Client) // it leads, so its listings are current
		checkOldest(first.Client)
		c.AwaitSameHash(c.Nodes...)
	})
}
