//go:build e2e

package storage

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// ruin makes the log of a stopped node one that no start can mend, starts it, and
// waits for the refusal.
func ruin(t *testing.T, c *framework.Cluster, nodes ...*framework.Node) {
	t.Helper()
	d := damage{newestSegment, "cut in the middle", func(now, _ []byte) []byte { return now[:used(now)/2] }, true}
	for _, nd := range nodes {
		d.on(t, nd.DataDir, nil)
		c.Start(nd)
	}
	for _, nd := range nodes {
		if !refused(t, nd, d) {
			t.Fatalf("%s was taken for whole", nd.ID)
		}
		checkRefusal(nd, d)
	}
}

// someDamages are all kinds, and those at a chosen place n times; with -short every
// fourth kind from the first on.
func someDamages(t testing.TB, n, first int) (some []damage) {
	if !testing.Short() {
		return damages(t, n)
	}
	all := damages(t, 1)
	for i := first; i < len(all); i += 4 {
		some = append(some, all[i])
	}
	return some
}

func damageUnderLoad(t *testing.T, store logStore) {
	c := framework.NewCluster(t, 3, store.settings)
	c.StartAll()
	tr := framework.StartTraffic(t, 1, framework.TwoKeys, c.Nodes...)
	victim := c.Others(c.Leader())[1]
	c.AwaitCaughtUp(victim)
	if _, stderr, code := framework.RunCLI(t, "snapshot", "save", "--addr", victim.Addr); code != 0 {
		t.Fatalf("snapshot save: %s", stderr)
	}
	tr.AwaitAdmissions("after the first snapshot")
	victim.Terminate()
	old := framework.ReadDataFiles(t, victim.DataDir)
	c.Start(victim)
	c.AwaitReady(victim)
	tr.AwaitAdmissions("after the copy")
	c.AwaitCaughtUp(victim) // so that the copy is outdated
	victim.Terminate()
	damages := store.damages(t, framework.ReadDataFiles(t, victim.DataDir), old)
	c.Start(victim)
	c.AwaitReady(victim)

	outcomes := map[string]int{}
	for i, d := range damages {
		if i%2 == 0 {
			victim.Terminate()
		} else {
			victim.Kill()
		}
		whole := framework.ReadDataFiles(t, victim.DataDir)
		d.on(t, victim.DataDir, old)
		before := framework.ReadDataFiles(t, victim.DataDir)
		c.Start(victim)
		if refused(t, victim, d) {
			outcomes[d.file+" refused"]++
			store.refused(victim, d, before)
			whole.Restore(t, victim.DataDir)
			c.Start(victim)
			c.AwaitReady(victim)
		} else {
			outcomes[d.file+" rebuilt or harmless"]++
			if d.refused {
				t.Errorf("%v: %s was taken for whole", d, victim.ID)
			}
		}
	}
	t.Log(outcomes)
	tr.AwaitAdmissions("after all damages")
	c.AwaitSameHash(c.Nodes...)
	tr.Check(victim)
}

// logStore is how the files of a single node with one of the log stores come back wrong.
type logStore struct {
	settings string
	keys     int  // to be charged
	saved    bool // the snapshot file is written too, so that there is one to damage
	damages  func(t testing.TB, whole, old framework.DataFiles) []damage
	refused  func(nd *framework.Node, d damage, before framework.DataFiles) // looks at a refusal
}

var logStores = map[string]logStore{
	"wal":  {"", 150, false, walDamages, checkRefusalOfWal}, // of three pages
	"bolt": {withBolt, 50, true, func(t testing.TB, _, _ framework.DataFiles) []damage { return someDamages(t, 2, 1) }, func(nd *framework.Node, d damage, _ framework.DataFiles) { checkRefusal(nd, d) }},
}

// refused says whether the node ended by itself (with an error) rather than deciding.
func refused(t *testing.T, nd *framework.Node, d damage) bool {
	t.Helper()
	ended := false
	framework.Eventually(t, 20*time.Second, fmt.Sprintf("%v: %s refuses or decides", d, nd.ID), func() bool {
		if !nd.Running() {
			ended = true
			return true
		}
		_, err := nd.Client.Throttle("limitd:ready", 0, 1, 1, 0)
		return err == nil
	})
	return ended
}

// checkRefusal wants the name of the file, what mends it, and no panic.
func checkRefusal(nd *framework.Node, d damage) {
	nd.T.Helper()
	if code := nd.ExitCode(); code != 2 && code != 3 {
		nd.T.Errorf("%v: %s ended with code %d:\n%s", d, nd.ID, code, framework.Tail(nd.Out.String(), 20))
	}
	text := nd.Out.String()
	if strings.Contains(text, "goroutine ") {
		nd.T.Errorf("%v: %s panicked:\n%s", d, nd.ID, framework.Tail(text, 40))
	}
	last := framework.Tail(text, 1)
	mends := "`limitd cluster remove " + nd.ID + " --addr "
	if slices.Contains(nd.Args, "--peers") {
		mends = "start it as before"
	}
	file := d.file
	if filepath.Dir(file) == framework.WALDir {
		file = framework.WALDir // it may be another file in it that does not fit any more
	}
	for _, want := range []string{file, mends, "`limitd snapshot restore ", "mv " + nd.DataDir + " "} {
		if !strings.Contains(last, want) {
			nd.T.Errorf("%v: the refusal does not say %q:\n%s", d, want, last)
		}
	}
}
