//go:build e2e

package failover

import (
	"os"
	"strings"
	"testing"
	"time"

	goclient "limitd/client"
	"limitd/e2e/framework"
)

func TestQuotaLeasesNeverExceedTheChargeThroughKills(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	leader := c.Leader()
	addrs := []string{leader.Addr, c.Others(leader)[0].Addr, c.Others(leader)[1].Addr}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var holders []*framework.Process
	start := func(n int) {
		for i := range n { // through the leader, and through a follower
			holders = append(holders, framework.LaunchProgram(t, self, []string{leaseHolderEnv + "=" + strings.Join(addrs[i%2:], ",")}, ".", "lease holder"))
		}
	}
	spentBy := func(p *framework.Process) int64 { return int64(strings.Count(p.Out.String(), "#")) }
	limits, err := goclient.New(goclient.Options{Addrs: addrs[1:], Timeout: 50 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer limits.Close()
	check := func() {
		var spent int64
		for i, p := range holders {
			if i >= 2 && p.Wait(2*time.Minute) != 0 {
				t.Fatal("a holder failed")
			}
			spent += spentBy(p)
		}
		d, err := limits.Peek(t.Context(), leaseRequest)
		if err != nil {
			t.Fatal(err)
		}
		if charged := leaseQuota - d.Remaining; spent > charged || spent < charged/2 {
			t.Errorf("%d units were spent and %d charged", spent, charged)
		}
		t.Logf("%d units spent, %d left", spent, d.Remaining)
	}

	start(4)
	for _, p := range holders[:2] {
		framework.Eventually(t, time.Minute, "a holder to spend", func() bool { return spentBy(p) >= 1000 })
		p.Cmd.Process.Kill() // on a stalled machine it may have finished
		<-p.Done
	}
	leader.Kill()
	check()
	if strings.Contains(holders[2].Out.String(), "{Allowed:0 ") {
		t.Error("nothing was admitted from memory")
	}
	start(6) // more demand than is left
	check()
}
