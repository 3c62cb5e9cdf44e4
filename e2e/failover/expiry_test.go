//go:build e2e

package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// Twelve guesses whose handlers never report, as when each crashes its worker.
func TestUnsettledHoldsAreChargedOnceThroughARestart(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "[limits]\nid_ttl = \"2s\"\nrequest_timeout = \"20s\"")
	c.StartAll()
	const document = `[policy.login]
on_expiry = "charge"
rule = [{ name = "user", limits = "log:5/1h", charge = "failure" }, { name = "all", limits = "log:100/1h", charge = "failure" }]`
	framework.Eventually(t, time.Minute, "the policy is applied", func() bool { return c.Nodes[0].Client.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	admitted := 0
	for guess := range 12 {
		reply, err := c.Leader().Client.Do(t.Context(), "RL.CHECK", "login", "HOLD", guess, "5s").Slice()
		if err != nil {
			t.Fatal(err)
		}
		admitted += int(reply[0].(int64))
	}
	for _, nd := range c.Nodes {
		nd.Kill()
	}
	c.StartAll()
	framework.Eventually(t, 2*time.Minute, "each admitted guess is a failure", func() bool {
		rows, _ := c.Leader().Client.Do(t.Context(), "RL.USAGE", "login", "RULE", "all").Slice()
		return strings.Contains(fmt.Sprint(rows), fmt.Sprintf("used %d held 0 ", admitted))
	})
	reply, err := c.Leader().Client.Do(t.Context(), "RL.CHECK", "login", "HOLD", "last", "5s").Slice()
	if err != nil || reply[0] != int64(0) {
		t.Errorf("after %d failures, a guess got %v, %v", admitted, reply, err)
	}
	c.AwaitSameHash(c.Nodes...)
}
