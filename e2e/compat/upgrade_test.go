//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestReleaseRollingUpgrade(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		if rel.entry >= billingEntry { // it has this build's log stores, which TestReleaseDataAndBackupOpen covers
			upgradeFromRelease(t, rel, "")
			return
		}
		framework.ForEachStore(t, func(t *testing.T, settings string) { upgradeFromRelease(t, rel, settings) })
	})
}

func upgradeFromRelease(t *testing.T, rel release, settings string) {
	c := rel.start(t, 3, settings)
	first, second, last := c.Nodes[0], c.Nodes[1], c.Nodes[2]
	checkFeatures := func(framework.Client) {}
	if rel.hasFeatures() {
		rel.awaitLevel(c)
		checkFeatures = rel.writeFeatures(first.Client, "before:")
	}
	const cellLimit = 1_000_000
	cell := framework.StartLoad(t, "cell", cellLimit, 1, first.Addr, second.Addr, last.Addr)
	stopCell := sync.OnceValue(cell.Stop)
	defer stopCell()
	ledgers, stop := startLedgers(c)
	defer stop()
	progress := func() {
		t.Helper()
		for _, l := range ledgers {
			want := l.rounds.Load() + 7
			framework.Eventually(t, 20*time.Second, "calls under "+l.limit, func() bool { return l.rounds.Load() >= want })
		}
	}
	restart := func(nd *framework.Node, bin string) {
		t.Helper()
		nd.Terminate()
		progress()
		c.StartBuild(bin, nd)
		c.AwaitReady(nd)
	}

	progress()
	for i, nd := range []*framework.Node{first, second} {
		restart(nd, framework.Binary)
		framework.Eventually(t, 10*time.Second, nd.ID+" has heard of all nodes", nd.Client.HasHeardAll)
		wantVersions(c, rel, c.Nodes[:i+1])
		for _, leader := range []*framework.Node{nd, last} {
			c.MakeLeader(leader)
			progress()
			wantLevel(c, nd, rel.entry)
			if info := nd.Client.InfoFields(); info["zone_data"] == "" || (info["zone_data_mismatches"] == "0") != rel.hasFeatures() {
				t.Errorf("%s must report other zone data exactly if the release embeds none: %v", nd.ID, info)
			}
			checkNewFeatures(first.Client, nd.ID+" upgraded, "+leader.ID+" leads", rel.hasFeatures())
			if rel.hasFeatures() { // written through one build and read through the other
				rel.writeFeatures(nd.Client, nd.ID+leader.ID+":")(last.Client)
			}
			if rel.hasFeatures() && rel.entry < billingEntry {
				nd.Client.Expect("ERR this feature is not available", "RL.POLICY SET [policy] MESSAGE dropped")
			}
		}
	}

	// Roll one node back: remove it, and rejoin it empty through an upgraded leader.
	c.MakeLeader(first)
	second.Terminate()
	if !rel.hasFeatures() { // later releases have this log format
		wantRefusedAsNewer(c, rel, second)
	}
	c.Change(first, "remove", second.ID)
	if err := os.RemoveAll(second.DataDir); err != nil {
		t.Fatal(err)
	}
	second.Process = framework.LaunchProgram(t, rel.bin, nil, c.Dir, second.ID, append(second.Args, "--join", first.Addr)...)
	c.AwaitVoters(30*time.Second, c.Nodes...)
	c.MakeLeader(second)
	progress()
	restart(second, framework.Binary)

	restart(last, framework.Binary)
	for _, nd := range c.Nodes {
		framework.Eventually(t, 20*time.Second, nd.ID+" is at the new level", func() bool { return nd.Client.WritesEntry() == framework.ThisEntry })
		checkNewFeatures(nd.Client, "upgraded "+nd.ID, true)
	}
	progress()
	if rel.entry < framework.ThisEntry { // otherwise it may join, as it did above
		ports := framework.ReservePorts(t, 2)
		wantRefusal(framework.LaunchProgram(t, rel.bin, nil, c.Dir, "n4", "serve", "--node", "n4", "--data-dir", t.TempDir(),
			"--listen", framework.Addr(ports[0]), "--peer-listen", framework.Addr(ports[1]), "--join", first.Addr), fmt.Sprint("reads entries up to version ", rel.entry))
	}

	for _, nd := range c.Nodes {
		nd.Kill()
	}
	c.Start(first)
	c.Start(second)
	for _, nd := range c.Others(last) {
		c.AwaitReady(nd)
		wantLevel(c, nd, framework.ThisEntry)
		checkNewFeatures(nd.Client, "restarted "+nd.ID, true)
	}
	progress()
	stop()
	stopCell()

	c.StartAll()
	checkFeatures(last.Client)
	last.Client.Expect("", "RL.POLICY SET [policy] MESSAGE kept")
	first.Client.Expect("[* message*kept", "RL.POLICY HISTORY")
	c.AwaitSameHash(c.Nodes...)
	for _, l := range ledgers {
		t.Logf("%s: %d rounds", l.limit, l.rounds.Load())
		wantUsed(last.Client, l.limit, l.limit, l.used)
	}
	all := cell.Sum()
	t.Log("CL.THROTTLE: ", all)
	if all.Denied > 0 || len(all.Unexpected) > 0 {
		t.Errorf("unexpected replies to CL.THROTTLE: %v", all)
	}
	framework.CheckCount(t, last.Client, "cell", cellLimit, all)
}

// wantVersions checks that "cluster nodes" tells the upgraded nodes from those of the release.
func wantVersions(c *framework.Cluster, rel release, upgraded []*framework.Node) {
	c.T.Helper()
	var build struct{ Version string }
	out, _, _ := framework.RunCLI(c.T, "version", "--json")
	if err := json.Unmarshal([]byte(out), &build); err != nil {
		c.T.Fatalf("limitd version --json: %v\n%s", err, out)
	}
	if build.Version == rel.version || build.Version == rel.reportedVersion() {
		c.T.Fatalf("this build has the version %s, like the release %s; give it the next one", build.Version, rel.commit)
	}
	want := map[string]string{}
	for _, nd := range c.Nodes {
		want[nd.ID] = rel.reportedVersion()
	}
	for _, nd := range upgraded {
		want[nd.ID] = build.Version
	}
	framework.Eventually(c.T, 20*time.Second, fmt.Sprint("cluster nodes shows the versions ", want), func() bool {
		var rows []struct{ ID, Version string }
		out, _, _ := framework.RunCLI(c.T, "cluster", "nodes", "--json", "--addr", upgraded[0].Addr)
		if json.Unmarshal([]byte(out), &rows) != nil {
			return false
		}
		got := map[string]string{}
		for _, row := range rows {
			got[row.ID] = row.Version
		}
		return maps.Equal(got, want)
	})
}

// checkNewFeatures sends the features of entry version 3 in one pipeline with
// ordinary calls. They must work, or else fail alone and charge nothing.
func checkNewFeatures(c framework.Client, key string, available bool) {
	c.T.Helper()
	const plain, queued, sliding = "log:10/1d", "log:10/2d", "sliding:10/1000h"
	ctx, pipe := c.T.Context(), c.Pipeline()
	features := []int{1, 5, 7}
	for _, args := range [][]any{
		{"RL.TAKE", key, plain},
		{"RL.TAKE", key, sliding + ",round=down"},
		{"RL.TAKE", key, plain},
		{"MULTI"}, {"RL.TAKE", key, queued}, {"EXEC"},
		{"RL.TAKE", key, plain},
		{"RL.CLUSTER", "CALENDAR", -1},
		{"RL.TAKE", key, plain},
	} {
		pipe.Do(ctx, args...)
	}
	cmds, _ := pipe.Exec(ctx) // each command has its own error
	for i, cmd := range cmds {
		if err := cmd.Err(); available || !slices.Contains(features, i) {
			if err != nil {
				c.T.Errorf("%s: %v", key, cmd)
			}
		} else if framework.ErrorCode(err) != "ERR" || !strings.Contains(err.Error(), "upgrade") {
			c.T.Errorf("%s: %v, want an ERR that asks for the upgrade", key, cmd)
		}
	}
	charged, rounded := int64(0), sliding
	if available {
		charged, rounded = 1, sliding+",round=down"
	}
	wantUsed(c, key, plain, 4)
	wantUsed(c, key, queued, charged)
	wantUsed(c, key, rounded, charged)
	framework.Eventually(c.T, 10*time.Second, fmt.Sprint("calendar offset ", -charged), func() bool {
		return c.InfoFields()["calendar_offset_ms"] == fmt.Sprint(-charged)
	})
}
