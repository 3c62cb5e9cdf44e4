//go:build shards

package shards

import (
	"fmt"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/cli/shardctl"
)

func (r *rig) killAt(source, to *shard, name string) {
	r.t.Helper()
	command := r.startSplit(source, to)
	r.kill(command, r.runTo(command, name))
}

// awaitOwners waits until exactly these shards serve the tags, as in "map[{b}:[0]]".
func (r *rig) awaitOwners(all []*shard, want string) {
	r.t.Helper()
	var got string
	if !framework.Poll(time.Minute, func() bool {
		got = fmt.Sprint(r.probe(r.hasty, all))
		return got == want
	}) {
		r.t.Fatalf("the owners are %s, want %s", got, want)
	}
}

func TestStoppedSplitIsReported(t *testing.T) {
	r := startRig(t)
	a, b := r.shards[0], r.addNodes()
	r.awaitMetric(a, "limitd_shard_blocked 0")
	r.killAt(a, b, "after LOAD at b")
	r.awaitOwners(r.shards, "map[{b}:[0] {c}:[0]]")
	r.hasty[1].Expect("BUSY", "GET {a}")
	for _, sh := range r.shards {
		r.awaitMetric(sh, "limitd_shard_blocked 1")
		r.fails(r.launch("shard", "list", "--addr", sh.addr), "limitd shard split --addr "+a.addr+" --to "+b.addr)
	}
	r.succeeds(r.startSplit(a, b))
	for _, sh := range r.shards {
		r.awaitMetric(sh, "limitd_shard_blocked 0")
	}
	r.checkSettled(r.shards, 0, 0, 1, 1)
}

func TestLostNodesAreReplaced(t *testing.T) {
	for _, name := range []string{"after SET planned/2 at b", "after LOAD at b", "before SET serving/2 at a"} {
		t.Run(name, func(t *testing.T) {
			r := startRigAt(t, time.Hour, 20*time.Second) // calls to the lost nodes last that long
			a, b, c := r.shards[0], r.addNodes(), r.addNodes()
			r.fails(r.launchSplit(a, c, "--lost", b.addr), "no split is unfinished")
			r.killAt(a, b, name)
			r.outage.Store(true)
			b.killAll()
			r.fails(r.startSplit(a, c), "--lost "+b.addr)
			r.fails(r.launchSplit(a, c, "--lost", a.addr), "--lost "+b.addr)
			command := r.launchSplit(a, c, "--lost", b.addr)
			r.kill(command, r.runTo(command, "after SET "+string(nodeInfo(a.Leader()).State.Step)+"/2 at a"))
			r.awaitPorts(2)
			r.probe(r.hasty, []*shard{a, c})
			for range 2 {
				r.succeeds(r.launchSplit(a, c, "--lost", b.addr))
			}
			r.checkSettled([]*shard{a, c}, 0, 0, 1, 1)

			// They were only cut off.
			for _, nd := range b.Nodes {
				b.Start(nd)
			}
			b.awaitLeading().Client.Expect("BUSY", "GET {a}")
			r.fails(r.startSplit(a, b), "in use")
			r.checkSettled([]*shard{a, c}, 0, 0, 1, 1)
		})
	}
}

// The name of the lost nodes leads to their replacements, as it does on a platform that replaces nodes.
func TestLostNodesKeepTheirName(t *testing.T) {
	r := startRig(t)
	a, b := r.shards[0], r.addNodes()
	r.killAt(a, b, "after LOAD at b")
	r.outage.Store(true)
	b.wipe()
	command := r.launchSplit(a, b, "--lost", b.addr)
	r.kill(command, r.runTo(command, "after LOAD at b"))
	r.succeeds(r.launchSplit(a, b, "--lost", b.addr))
	r.checkSettled(r.shards, 0, 0, 1, 1)
}

func TestLongPauseNeedsConsent(t *testing.T) {
	r := startRig(t)
	a, b := r.shards[0], r.addNodes()
	overSlowLink := func(flags ...string) *framework.Process {
		command := r.launchSplit(a, b, flags...)
		st := r.runTo(command, "before rehearsal at b")
		time.Sleep(shardctl.MaxPause)
		st.pass <- true
		return command
	}
	r.fails(overSlowLink(), "pass --allow-pause")
	r.checkSettled(r.shards[:1], 0, 0, 0, 0)
	r.succeeds(overSlowLink("--allow-pause"))
	r.checkSettled(r.shards, 0, 0, 1, 1)
}

// The new cluster's clock lags by the delay, and the moving keys must wait for it.
func TestDelayedStartProlongsThePause(t *testing.T) {
	r := startRig(t)
	a, b := r.shards[0], r.addNodes()
	command := r.launchSplit(a, b)
	st := r.runTo(command, "before INIT at b")
	time.Sleep(shardctl.MaxPause + time.Second)
	st.pass <- true
	r.fails(command, "pass --allow-pause")
	r.succeeds(r.startSplit(a, b))
	r.checkSettled(r.shards, 0, 0, 1, 1)
}

func TestLostQuorumStopsOnlyItsKeys(t *testing.T) {
	r := startRig(t)
	r.succeeds(r.startSplit(r.shards[0], r.addNodes()))
	r.checkSettled(r.shards, 0, 0, 1, 1) // a client learns of the split from its first redirect
	r.Stop()                             // their calls would end in doubt
	for i, owners := range []string{"map[{a}:[1] {d}:[1]]", "map[{b}:[0] {c}:[0]]"} {
		down := r.shards[i]
		for _, nd := range down.Nodes[1:] {
			nd.Kill()
		}
		r.awaitOwners(r.shards, owners)
		framework.WantReply(t, r.ballast.r, "", "INCR", tags[2-2*i]+"INCR")
		r.fails(r.launch("shard", "list", "--addr", r.shards[1-i].addr), "CLUSTERDOWN")
		for _, nd := range down.Nodes[1:] {
			down.Start(nd)
		}
		down.awaitLeading()
		r.checkSettled(r.shards, 0, 0, 1, 1)
	}
}

// The new shard has no backup yet, so the source has the only copy.
func TestLostNodesInTheLastStep(t *testing.T) {
	r := startRig(t)
	r.Stop()
	a, b, c := r.shards[0], r.addNodes(), r.addNodes()
	r.killAt(a, b, "after SET serving/2 at a")
	r.fails(r.launchSplit(a, c, "--lost", b.addr), "still answers")
	b.killAll()
	r.fails(r.repair(a), "when the others are back")
	r.succeeds(r.launchSplit(a, c, "--lost", b.addr))
	r.checkSettled([]*shard{a, c}, 0, 0, 1, 1)
}
