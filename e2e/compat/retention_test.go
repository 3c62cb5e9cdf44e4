//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"limitd/e2e/framework"
)

const purgedRefusal = "ERR the total of that day may have been purged"

// setKeeps applies a policy for each name, with that keep.
func setKeeps(c framework.Client, keeps map[string]string) {
	c.T.Helper()
	var document string
	for name, keep := range keeps {
		document += fmt.Sprintf("policy.%s.rule = [{name = 'quota', by = 'customer', limits = 'fixed:1000/month', keep = %q}]\n", name, keep)
	}
	if err := c.Do(c.T.Context(), "RL.POLICY", "SET", document).Err(); err != nil {
		c.T.Fatal(err)
	}
}

// In June, the release raises one keep of 40 days and removes another. Its retention records are then
// all that tells that the totals of March may have expired, and those of May cannot have.
func TestReleaseRetentionIsRemembered(t *testing.T) {
	forEachReleaseSince(t, functionsEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 1, "")
		nd := c.Nodes[0]
		rel.awaitLevel(c)
		moveCalendarTo(nd.Client, time.June)
		setKeeps(nd.Client, map[string]string{"unchanged": "400d", "raised": "40d", "removed": "40d", "later": "40d"})
		setKeeps(nd.Client, map[string]string{"unchanged": "400d", "raised": "400d", "later": "40d"})
		backup := nd.Client.Backup()

		check := func(r framework.Client, customer string) {
			t.Helper()
			setKeeps(r, map[string]string{"unchanged": "400d", "raised": "400d", "removed": "400d", "later": "400d"})
			adjust := func(policy, day, want string) {
				t.Helper()
				r.Expect(want, fmt.Sprintf("RL.ADJUST %s quota customer=%s UNITS 50 PERIOD %s ID %[1]s-%s-%s", policy, customer, day))
			}
			adjust("unchanged", "2031-03-20", "[adjusted 1 * used 50 ")
			for _, policy := range []string{"raised", "removed", "later"} {
				adjust(policy, "2031-03-20", "ERR the totals of that day")
				adjust(policy, "2031-05-20", "[adjusted 1 * used 50 ")
			}
		}
		nd.Kill()
		nd.Process = framework.Launch(t, c.Dir, nd.ID, append(nd.Args, "--feature-level", fmt.Sprint(rel.entry))...)
		c.AwaitReady(nd)
		check(nd.Client, "upgraded")
		nd.Client.Expect("* totals 1 ", "RL.PURGE unchanged customer=upgraded CONFIRM yes")

		// The records of that purge and of the policy "later" are from this build.
		nd.Kill()
		c.StartBuild(rel.bin, nd)
		c.AwaitReady(nd)
		check(nd.Client, "returned")
		const adjustPurged = "RL.ADJUST unchanged quota customer=upgraded UNITS 50 PERIOD 2031-03-20 ID purged"
		if rel.isAtLeast(bucketVersion) {
			nd.Client.Expect(purgedRefusal, adjustPurged)
		}
		startRestored(t, nd.Client.Backup()).Client.Expect(purgedRefusal, adjustPurged)

		check(startRestored(t, backup).Client, "restored")
	})
}

// In June, the release purges the totals of March for one caller and for a whole policy, and takes a
// rule out of its budget. This build reads the records of all three from the log and from a backup.
func TestReleasePurgesAreRemembered(t *testing.T) {
	const policies = `
policy.caller.rule = [{name = 'quota', by = 'customer', limits = 'fixed:1000/month', keep = '400d'}]
policy.all.rule = [{name = 'quota', by = 'customer', limits = 'fixed:1000/month', keep = '400d'}]
policy.left.rule = [{name = 'quota', by = 'customer', limits = 'fixed:1000/month', keep = '400d'%s}]`

	forEachReleaseSinceVersion(t, bucketVersion, func(t *testing.T, rel release) {
		c := rel.start(t, 1, "")
		nd := c.Nodes[0]
		rel.awaitLevel(c)
		moveCalendarTo(nd.Client, time.March)
		nd.Client.Expect("1", "RL.POLICY SET", fmt.Sprintf(policies, ", budget = 'pool'"))
		for _, policy := range []string{"caller", "all", "left"} {
			nd.Client.Expect("[1 ", "RL.CHECK "+policy+" customer=ann ID "+policy)
		}
		moveCalendarTo(nd.Client, time.June)
		nd.Client.Expect("* totals 1 ", "RL.PURGE caller customer=ann CONFIRM yes")
		nd.Client.Expect("* totals 1 ", "RL.PURGE all CONFIRM yes")
		nd.Client.Expect("2", "RL.POLICY SET", fmt.Sprintf(policies, ""))
		moveCalendarTo(nd.Client, time.July)

		// A backup also takes a snapshot, so the files from before it are put back.
		nd.Kill()
		onlyLog := framework.ReadDataFiles(t, nd.DataDir)
		c.StartBuild(rel.bin, nd)
		c.AwaitReady(nd)
		backup := nd.Client.Backup()
		nd.Kill()
		onlyLog.Restore(t, nd.DataDir)
		c.StartAll()

		const adjusted = "[adjusted 1 * used 50 "
		for _, reader := range []*framework.Node{nd, startRestored(t, backup)} {
			for i, q := range []struct{ policy, customer, day, want string }{
				{"caller", "ann", "2031-03-20", purgedRefusal + "* before 2031-04-01T00:00:00Z"},
				{"caller", "ann", "2031-04-20", adjusted},
				{"caller", "bob", "2031-03-20", adjusted},
				{"all", "bob", "2031-03-20", purgedRefusal + "* before 2031-04-01T00:00:00Z"},
				{"all", "bob", "2031-04-20", adjusted},
				{"left", "ann", "2031-03-20", purgedRefusal + "* before 2031-06-20T"},
				{"left", "ann", "2031-07-10", adjusted},
			} {
				reader.Client.Expect(q.want, fmt.Sprintf("RL.ADJUST %s quota customer=%s UNITS 50 PERIOD %s ID %d", q.policy, q.customer, q.day, i))
			}
		}
	})
}
