//go:build e2e

package storage

import (
	"fmt"
	"testing"

	"limitd/e2e/framework"
)

// One node of three comes back with a damaged file, again and again, under load: the
// cluster goes on, and the node refuses with the file's name and what mends it, or
// is what it was. The sum says that nothing was forgotten.
func TestDamagedNodeUnderLoad(t *testing.T) {
	t.Parallel()
	damageUnderLoad(t, logStores["wal"])
}

// A leader that comes back damaged finds another one.
func TestDamagedLeaderUnderLoad(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	tr := framework.StartTraffic(t, 1, framework.TwoKeys, c.Nodes...)
	victim := c.Leader()
	victim.Kill()
	ruin(t, c, victim)
	tr.AwaitAdmissions("without the leader")
	tr.AwaitAdmissions("after the refusal")
	tr.Check(c.Leader())
}

// A single node has nobody to ask: what its log does not give back is lost, and it
// must say so, and never have admitted less than it did.
func TestDamagedFilesOfASingleNode(t *testing.T) {
	t.Parallel()
	for name, store := range logStores {
		for how, stop := range map[string]func(*framework.Process){"stopped": (*framework.Process).Terminate, "killed": (*framework.Process).Kill} {
			t.Run(name+" "+how, func(t *testing.T) {
				t.Parallel()
				damageSingleNode(t, store, stop)
			})
		}
	}
}

func damageSingleNode(t *testing.T, store logStore, stop func(*framework.Process)) {
	c := framework.NewCluster(t, 1, store.settings)
	c.StartAll()
	nd := c.Nodes[0]
	const limit = 100
	charge := func() {
		for i := range store.keys {
			nd.Client.MustThrottle(fmt.Sprintf("key:%d", i), limit-1, 1, 3600, 1)
		}
	}
	charge()
	if store.saved {
		if _, stderr, code := framework.RunCLI(t, "snapshot", "save", "--addr", nd.Addr); code != 0 {
			t.Fatalf("snapshot save: %s", stderr)
		}
	}
	stop(nd.Process)
	old := framework.ReadDataFiles(t, nd.DataDir)
	c.Start(nd)
	c.AwaitReady(nd)
	charge()
	stop(nd.Process)
	whole := framework.ReadDataFiles(t, nd.DataDir)
	outcomes := map[string]int{}
	for _, d := range store.damages(t, whole, old) {
		whole.Restore(t, nd.DataDir)
		d.on(t, nd.DataDir, old)
		before := framework.ReadDataFiles(t, nd.DataDir)
		c.Start(nd)
		if refused(t, nd, d) {
			outcomes[d.file+" refused"]++
			store.refused(nd, d, before)
			continue
		}
		outcomes[d.file+" rebuilt or harmless"]++
		if d.refused {
			t.Errorf("%v: it was taken for whole", d)
		}
		for i := range store.keys {
			if r := nd.Client.MustThrottle(fmt.Sprintf("key:%d", i), limit-1, 1, 3600, 0); r[2] != limit-2 {
				t.Errorf("%v: key:%d has %d left, want %d", d, i, r[2], limit-2)
				break
			}
		}
		nd.Kill()
	}
	t.Log(outcomes)
}
