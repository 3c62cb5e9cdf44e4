//go:build e2e

package membership

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestNodesNamedByIPReturnOnOtherAddresses(t *testing.T) {
	t.Parallel()
	t.Run("peer-listen", func(t *testing.T) { returnOnOtherAddresses(t, false) })
	t.Run("advertise", func(t *testing.T) { returnOnOtherAddresses(t, true) })
}

func returnOnOtherAddresses(t *testing.T, advertise bool) {
	c := framework.NewListedCluster(t, 3)
	c.Advertise = advertise
	c.Serve()
	c.StopAll()
	c.Nodes[0].PeerAddr, c.Nodes[1].PeerAddr, c.Nodes[2].PeerAddr = c.Nodes[1].PeerAddr, c.Nodes[0].PeerAddr, framework.ReserveAddr(t, 20)
	c.Serve()
	for _, nd := range c.Nodes {
		framework.Eventually(t, 20*time.Second, "three rows, with "+nd.ID+" at "+nd.PeerAddr, func() bool {
			rows := strings.Split(strings.TrimSpace(c.CLI("nodes")), "\n")[1:]
			return len(rows) == 3 && slices.ContainsFunc(rows, func(r string) bool { return strings.HasPrefix(r, nd.ID+" ") && strings.Contains(r, nd.PeerAddr) })
		})
	}
}

// The procedure of docs/operate.md: remove the node while it runs.
func TestShrinkToOneNodeAndGrowBack(t *testing.T) {
	t.Parallel()
	c := framework.NewListedCluster(t, 2)
	c.Serve()
	gone := c.Leader()
	c.CLI("remove", gone.ID)
	if code := gone.Wait(20 * time.Second); code != 3 {
		t.Errorf("the removed node exited with %d", code)
	}
	if err := os.RemoveAll(gone.DataDir); err != nil {
		t.Fatal(err)
	}
	c.Nodes = c.Others(gone)
	c.Serve()
	c.StopAll()
	c.Serve()
	c.Nodes = append(c.Nodes, gone)
	c.Serve()
}
