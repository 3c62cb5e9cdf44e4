//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// Twelve guesses whose handlers never report, as when each crashes its worker.
func TestUnsettledHoldsAreChargedOnceThroughARestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "[limits]\nid_ttl = \"2s\"\nrequest_timeout = \"20s\"")
	c.startAll()
	const document = `[policy.login]
on_expiry = "charge"
rule = [{ name = "user", limits = "log:5/1h", charge = "failure" }, { name = "all", limits = "log:100/1h", charge = "failure" }]`
	eventually(t, time.Minute, "the policy is applied", func() bool { return c.nodes[0].r.Do(t.Context(), "RL.POLICY", "SET", document).Err() == nil })
	admitted := 0
	for guess := range 12 {
		reply, err := c.leader().r.Do(t.Context(), "RL.CHECK", "login", "HOLD", guess, "5s").Slice()
		if err != nil {
			t.Fatal(err)
		}
		admitted += int(reply[0].(int64))
	}
	for _, nd := range c.nodes {
		nd.kill()
	}
	c.startAll()
	eventually(t, 2*time.Minute, "each admitted guess is a failure", func() bool {
		rows, _ := c.leader().r.Do(t.Context(), "RL.USAGE", "login", "RULE", "all").Slice()
		return strings.Contains(fmt.Sprint(rows), fmt.Sprintf("used %d held 0 ", admitted))
	})
	reply, err := c.leader().r.Do(t.Context(), "RL.CHECK", "login", "HOLD", "last", "5s").Slice()
	if err != nil || reply[0] != int64(0) {
		t.Errorf("after %d failures, a guess got %v, %v", admitted, reply, err)
	}
	c.awaitSameHash(c.nodes...)
}
