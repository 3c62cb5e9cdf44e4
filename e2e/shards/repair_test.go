//go:build shards

package shards

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// wipe replaces a shard's nodes with empty ones at the same addresses.
func (sh *shard) wipe() {
	sh.killAll()
	for _, nd := range sh.Nodes {
		if err := os.RemoveAll(nd.DataDir); err != nil {
			sh.T.Fatal(err)
		}
		sh.Start(nd)
	}
	for _, nd := range sh.Nodes {
		nd.AwaitLog("limitd cluster init")
	}
}

func (r *rig) backUp(sh *shard) string {
	file := filepath.Join(r.t.TempDir(), "backup.snapshot")
	r.run("snapshot", "save", "--addr", sh.awaitLeading().Addr, "--output", file)
	return file
}

func (r *rig) restore(sh *shard, file string) {
	sh.wipe()
	r.succeeds(r.launch("cluster", "init", "--addr", sh.addr, "--from", file))
	sh.awaitLeading()
}

func (r *rig) repair(at *shard, flags ...string) *framework.Process {
	return r.launch(append([]string{"shard", "repair", "--addr", at.addr}, flags...)...)
}

// startThree returns a rig with three shards, and a backup of the first two from before each was split.
// It has no callers, because a restore loses counts.
func startThree(t *testing.T) (r *rig, old []string) {
	r = startRigAt(t, 0, patience) // a restore reads the wall clock
	r.Stop()
	for i := range 2 {
		old = append(old, r.backUp(r.shards[i]))
		r.succeeds(r.startSplit(r.shards[i], r.addNodes()))
	}
	r.checkThree(r.shards)
	return r, old
}

func (r *rig) checkThree(all []*shard) {
	r.t.Helper()
	r.checkSettled(all, 0, 0, 1, 2)
}

func TestRestoreFromBeforeASplit(t *testing.T) {
	r, old := startThree(t)
	a, b, c := r.shards[0], r.shards[1], r.shards[2]

	r.restore(b, r.backUp(c))
	r.fails(r.repair(a), "does not have the keys of shard 1")

	r.restore(b, old[1])
	r.awaitOwners(r.shards, "map[{a}:[2] {b}:[0] {c}:[0]]")
	r.awaitMetric(b, "limitd_shard_blocked 1")
	b.awaitLeading()
	r.fails(r.launch("shard", "list", "--addr", b.addr), "needs limitd shard repair")
	r.succeeds(r.repair(b))
	r.awaitMetric(b, "limitd_shard_blocked 0")
	r.checkThree(r.shards)

	r.restore(a, old[0])
	r.awaitOwners(r.shards, "map[{a}:[2] {d}:[1]]")
	r.fails(r.repair(a), "--shards")
	r.fails(r.repair(a, "--shards", "3"), "give the newest shard")
	r.fails(r.launch("shard", "disable", "--addr", a.addr), "repair")
	r.succeeds(r.repair(c, "--shards", "3"))
	r.checkThree(r.shards)
}

func TestRestoreAllShards(t *testing.T) {
	r, old := startThree(t)
	files := []string{r.backUp(r.shards[0]), old[1], r.backUp(r.shards[2])}
	for i, sh := range r.shards {
		r.restore(sh, files[i])
	}
	r.awaitOwners(r.shards, "map[]")
	r.fails(r.repair(r.shards[0], "--shards", "2"), "has 3")
	command := r.repair(r.shards[0], "--shards", "3")
	r.kill(command, r.runTo(command, "after SET done/3 at a"))
	r.succeeds(r.repair(r.shards[0], "--shards", "3"))
	r.checkThree(r.shards)

	r.succeeds(r.startSplit(r.shards[0], r.addNodes()))
	r.checkSettled(r.shards, 0, 3, 1, 2)
}

func TestRestoreUnderAnotherName(t *testing.T) {
	r, _ := startThree(t)
	a, b, c, d := r.shards[0], r.shards[1], r.shards[2], r.addNodes()
	r.restore(d, r.backUp(b))
	r.fails(r.repair(d), "a copy of a shard")
	r.fails(r.startSplit(d, c), "does not name that cluster")
	r.fails(r.repair(a, "--moved", "1="+d.addr), "still runs")
	r.fails(r.repair(a, "--moved", "3="+d.addr), "no shard 3")
	b.killAll()
	r.succeeds(r.repair(a, "--moved", "1="+d.addr))
	r.checkThree([]*shard{a, d, c})

	r.restore(b, r.backUp(a))
	a.killAll()
	r.succeeds(r.repair(c, "--shards", "3", "--moved", "0="+b.addr))
	r.shards = []*shard{b, d, c}
	r.checkThree(r.shards)
}

// The source of a stopped split loses its quorum, while it has the only copy of the moving keys.
func TestRecoverDuringASplit(t *testing.T) {
	r := startRig(t)
	r.Stop()
	a, b := r.shards[0], r.addNodes()
	r.killAt(a, b, "after LOAD at b")
	a.AwaitCaughtUp(a.Nodes[0])
	a.Nodes[1].Kill()
	a.Nodes[2].Kill()
	framework.Eventually(t, 2*time.Minute, "the recovery", func() bool {
		time.Sleep(3 * time.Second) // it is refused for 30 s
		_, code := r.try("cluster", "recover", "--addr", a.Nodes[0].Addr, "--lost", "a2,a3", "--yes")
		return code == 0
	})
	r.awaitOwners(r.shards, "map[]")
	r.fails(r.startSplit(a, b), "limitd shard repair")
	r.succeeds(r.repair(a, "--shards", "2"))
	r.succeeds(r.startSplit(a, b))
	r.checkSettled(r.shards, 0, 0, 1, 1)
}

// A cluster without a map would count every key from zero, so it gets no call, even if every address leads to it.
func TestEmptyClusterTakesAShardsName(t *testing.T) {
	s := startSite(t)
	s.enable()
	p := s.startProxy("--timeout", "20s")
	b := s.split(s.shards[0])
	port := dial(t, p.addr(1), nil).WithTimeout(patience)
	framework.Eventually(t, time.Minute, "shard 1 serves", func() bool { return port.Incr(t.Context(), tags[3]).Err() == nil })
	b.wipe()
	s.run("cluster", "init", "--addr", b.addr)
	waiting := make(chan error)
	go func() { waiting <- port.Incr(t.Context(), tags[3]).Err() }()
	if err := <-waiting; err == nil {
		t.Error("the empty cluster has counted a call")
	}
	if !regexp.MustCompile(`node is down.*no shard map`).MatchString(p.Out.String()) {
		t.Error("the proxy does not say why it refuses the nodes")
	}
}
