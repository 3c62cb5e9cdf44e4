//go:build compat

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// ledger is a client that knows exactly what it has used of one limit: each of its
// calls has an ID and is retried on the next node until it is answered.
type ledger struct {
	c      *cluster
	limit  string // also its key
	calls  int
	used   int64
	rounds atomic.Int64
}

func (l *ledger) call(args ...any) (reply []int64, err error) {
	ctx, cancel := context.WithTimeout(l.c.t.Context(), time.Minute)
	defer cancel()
	for {
		l.calls++
		reply, err = l.c.nodes[l.calls%len(l.c.nodes)].r.Do(ctx, args...).Int64Slice()
		if err == nil || code(err) == "ERR" || ctx.Err() != nil {
			return reply, err
		}
		time.Sleep(5 * time.Millisecond) // backoff
	}
}

// round takes 2 units, repeats the call on another node, and refunds every third round.
func (l *ledger) round() error {
	round := l.rounds.Add(1)
	id := fmt.Sprint(l.limit, "#", round)
	take := []any{"RL.TAKE", l.limit, l.limit, "COST", 2, "ID", id}
	first, err := l.call(take...)
	if err != nil || first[0] != 1 {
		return fmt.Errorf("%v: %v, %v", take, first, err)
	}
	if again, err := l.call(take...); err != nil || !slices.Equal(first[:3], again[:3]) {
		return fmt.Errorf("%v: first %v, then %v, %v", take, first, again, err)
	}
	if round%3 != 0 {
		l.used += 2
		return nil
	}
	_, err = l.call("RL.REFUND", l.limit, l.limit, 2, "ID", id)
	return err
}

// startLedgers runs a ledger for each algorithm until stop is called.
func (c *cluster) startLedgers() (ledgers []*ledger, stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	for _, limit := range slowLimits() {
		l := &ledger{c: c, limit: limit}
		ledgers = append(ledgers, l)
		running.Go(func() {
			for pace := time.Tick(10 * time.Millisecond); !stopped.Load(); <-pace { // the limit must last
				if err := l.round(); err != nil {
					c.t.Error(err)
					return
				}
			}
		})
	}
	stop = func() { stopped.Store(true); running.Wait() }
	return ledgers, stop
}

func TestReleaseRollingUpgrade(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		if rel.entry >= billingEntry { // it has this build's log stores, which TestReleaseDataAndBackupOpen covers
			upgradeFromRelease(t, rel, "")
			return
		}
		forEachStore(t, func(t *testing.T, settings string) { upgradeFromRelease(t, rel, settings) })
	})
}

func upgradeFromRelease(t *testing.T, rel release, settings string) {
	c := rel.start(t, 3, settings)
	first, second, last := c.nodes[0], c.nodes[1], c.nodes[2]
	checkFeatures := func(client) {}
	if rel.hasFeatures() {
		eventually(t, 20*time.Second, "the release's level", func() bool { return c.leader().r.writesEntry() == rel.entry })
		checkFeatures = writeFeatures(first.r, "before:")
	}
	const cellLimit = 1_000_000
	cell := startLoad(t, "cell", cellLimit, 1, first.resp, second.resp, last.resp)
	stopCell := sync.OnceValue(cell.end)
	defer stopCell()
	ledgers, stop := c.startLedgers()
	defer stop()
	progress := func() {
		t.Helper()
		for _, l := range ledgers {
			want := l.rounds.Load() + 7
			eventually(t, 20*time.Second, "calls under "+l.limit, func() bool { return l.rounds.Load() >= want })
		}
	}
	restart := func(nd *node, bin string) {
		t.Helper()
		nd.terminate()
		progress()
		c.startBuild(bin, nd)
		c.awaitDecides(nd)
	}

	progress()
	for i, nd := range []*node{first, second} {
		restart(nd, tools.limitd)
		eventually(t, 10*time.Second, nd.id+" has heard of all nodes", nd.r.hasHeardAll)
		c.wantVersions(rel, c.nodes[:i+1])
		for _, leader := range []*node{nd, last} {
			c.makeLeader(leader)
			progress()
			c.wantLevel(nd, rel.entry)
			if info := nd.r.info(); info["zone_data"] == "" || (info["zone_data_mismatches"] == "0") != rel.hasFeatures() {
				t.Errorf("%s must report other zone data exactly if the release embeds none: %v", nd.id, info)
			}
			first.r.checkNewFeatures(nd.id+" upgraded, "+leader.id+" leads", rel.hasFeatures())
			if rel.hasFeatures() { // written through one build and read through the other
				writeFeatures(nd.r, nd.id+leader.id+":")(last.r)
			}
			if rel.hasFeatures() && rel.entry < billingEntry {
				nd.r.replies("ERR this feature is not available", "RL.POLICY SET [policy] MESSAGE dropped")
			}
		}
	}

	// Roll one node back: remove it, and rejoin it empty through an upgraded leader.
	c.makeLeader(first)
	second.terminate()
	if !rel.hasFeatures() { // later releases have this log format
		c.wantRefusedAsNewer(rel, second)
	}
	c.change(first, "remove", second.id)
	if err := os.RemoveAll(second.data); err != nil {
		t.Fatal(err)
	}
	second.process = launchBinary(t, rel.bin, nil, c.dir, second.id, append(second.args, "--join", first.resp)...)
	c.awaitVoters(30*time.Second, c.nodes...)
	c.makeLeader(second)
	progress()
	restart(second, tools.limitd)

	restart(last, tools.limitd)
	for _, nd := range c.nodes {
		eventually(t, 20*time.Second, nd.id+" is at the new level", func() bool { return nd.r.writesEntry() == thisEntry })
		nd.r.checkNewFeatures("upgraded "+nd.id, true)
	}
	progress()
	if rel.entry < thisEntry { // otherwise it may join, as it did above
		ports := reservePorts(t, 2)
		launchBinary(t, rel.bin, nil, c.dir, "n4", "serve", "--node", "n4", "--data-dir", t.TempDir(),
			"--listen", addr(ports[0]), "--peer-listen", addr(ports[1]), "--join", first.resp).wantRefusal(fmt.Sprint("reads entries up to version ", rel.entry))
	}

	for _, nd := range c.nodes {
		nd.kill()
	}
	c.start(first)
	c.start(second)
	for _, nd := range c.others(last) {
		c.awaitDecides(nd)
		c.wantLevel(nd, thisEntry)
		nd.r.checkNewFeatures("restarted "+nd.id, true)
	}
	progress()
	stop()
	stopCell()

	c.startAll()
	checkFeatures(last.r)
	last.r.replies("", "RL.POLICY SET [policy] MESSAGE kept")
	first.r.replies("[* message*kept", "RL.POLICY HISTORY")
	c.awaitSameHash(c.nodes...)
	for _, l := range ledgers {
		t.Logf("%s: %d rounds", l.limit, l.rounds.Load())
		last.r.wantUsed(l.limit, l.limit, l.used)
	}
	all := cell.sum()
	t.Log("CL.THROTTLE: ", all)
	if all.denied > 0 || len(all.strange) > 0 {
		t.Errorf("unexpected replies to CL.THROTTLE: %v", all)
	}
	checkCount(t, last.r, "cell", cellLimit, all)
}

// wantVersions checks that "cluster nodes" tells the upgraded nodes from those of the release.
func (c *cluster) wantVersions(rel release, upgraded []*node) {
	c.t.Helper()
	var build struct{ Version string }
	out, _, _ := limitd(c.t, "version", "--json")
	if err := json.Unmarshal([]byte(out), &build); err != nil {
		c.t.Fatalf("limitd version --json: %v\n%s", err, out)
	}
	if build.Version == rel.version || build.Version == rel.reportedVersion() {
		c.t.Fatalf("this build has the version %s, like the release %s; give it the next one", build.Version, rel.commit)
	}
	want := map[string]string{}
	for _, nd := range c.nodes {
		want[nd.id] = rel.reportedVersion()
	}
	for _, nd := range upgraded {
		want[nd.id] = build.Version
	}
	eventually(c.t, 20*time.Second, fmt.Sprint("cluster nodes shows the versions ", want), func() bool {
		var rows []struct{ ID, Version string }
		out, _, _ := limitd(c.t, "cluster", "nodes", "--json", "--addr", upgraded[0].resp)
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
func (c client) checkNewFeatures(key string, available bool) {
	c.t.Helper()
	const plain, queued, sliding = "log:10/1d", "log:10/2d", "sliding:10/1000h"
	ctx, pipe := c.t.Context(), c.Pipeline()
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
				c.t.Errorf("%s: %v", key, cmd)
			}
		} else if code(err) != "ERR" || !strings.Contains(err.Error(), "upgrade") {
			c.t.Errorf("%s: %v, want an ERR that asks for the upgrade", key, cmd)
		}
	}
	charged, rounded := int64(0), sliding
	if available {
		charged, rounded = 1, sliding+",round=down"
	}
	c.wantUsed(key, plain, 4)
	c.wantUsed(key, queued, charged)
	c.wantUsed(key, rounded, charged)
	eventually(c.t, 10*time.Second, fmt.Sprint("calendar offset ", -charged), func() bool {
		return c.info()["calendar_offset_ms"] == fmt.Sprint(-charged)
	})
}
