//go:build e2e

package e2e

import (
	"os"
	"strings"
	"testing"
	"time"

	goclient "limitd/client"
)

func TestQuotaLeasesNeverExceedTheChargeThroughKills(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	leader := c.leader()
	addrs := []string{leader.resp, c.others(leader)[0].resp, c.others(leader)[1].resp}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var holders []*process
	start := func(n int) {
		for i := range n { // through the leader, and through a follower
			holders = append(holders, launchBinary(t, self, []string{leaseHolderEnv + "=" + strings.Join(addrs[i%2:], ",")}, ".", "lease holder"))
		}
	}
	spentBy := func(p *process) int64 { return int64(strings.Count(p.out.String(), "#")) }
	limits, err := goclient.New(goclient.Options{Addrs: addrs[1:], Timeout: 50 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer limits.Close()
	check := func() {
		var spent int64
		for i, p := range holders {
			if i >= 2 && p.wait(2*time.Minute) != 0 {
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
		eventually(t, time.Minute, "a holder to spend", func() bool { return spentBy(p) >= 1000 })
		p.cmd.Process.Kill() // on a stalled machine it may have finished
		<-p.done
	}
	leader.kill()
	check()
	if strings.Contains(holders[2].out.String(), "{Allowed:0 ") {
		t.Error("nothing was admitted from memory")
	}
	start(6) // more demand than is left
	check()
}
