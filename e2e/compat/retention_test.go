//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"limitd/e2e/framework"
)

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
		startRestored(t, nd.Client.Backup()).Client.Expect("ERR the total of that day may have been purged", adjustPurged)

		check(startRestored(t, backup).Client, "restored")
	})
}
