package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
)

// row is one measurement by the name that -rows knows it by.
type row struct {
	name    string
	smoke   bool // one of those that are measured if none are named
	measure measurement
}

type measurement func(context.Context, *env) (*result, error)

// rows are in the order of measurement. bigRows come last, because their keys would slow the others.
var rows = slices.Concat(serverRows, sdkRows(), bigRows)

var serverRows = []row{
	{"admitted", true, admittedAtLeader.measure},
	{"denied", true, deniedAtLeader.measure},
	{"denied-follower", true, deniedAtFollower.measure},
	{"policy-check", false, policyCheck},
	{"previous-admitted", false, againstPrevious(admittedAtLeader, byRate)},
	{"previous-denied", false, againstPrevious(deniedAtLeader, byRate)},
	{"previous-check", false, againstPrevious(checks{}, byRate)},
	{"previous-sync-50", false, againstPrevious(sync50, byRate)},
	{"previous-async-follower", false, againstPrevious(asyncFollower, byRate)},
	{"previous-idle", false, againstPrevious(idle{}, byCPU)},
	{"previous-proxy-sync", false, againstPrevious(syncScript.proxied(), byRate)},
	{"previous-proxy-async", false, againstPrevious(asyncScript.proxied(), byRate)},
	{"previous-proxy-cpu-sync", false, againstPrevious(syncScript.proxied(), byCPU)},
	{"previous-proxy-cpu-async", false, againstPrevious(asyncScript.proxied(), byCPU)},
	{"previous-proxy-lone-sync", false, againstPrevious(loneSyncScript.proxied(), byRate)},
	{"previous-proxy-lone-async", false, againstPrevious(loneAsyncScript.proxied(), byRate)},
	{"previous-proxy-pipelined", false, againstPrevious(pipelinedScript.proxied(), byRate)},
	{"previous-proxy-tls", false, againstPrevious(crowdWithTLS.proxied(), byRate)},
	{"previous-proxy-denials-script", false, againstPrevious(scriptDenials.proxied(), byP99)},
	{"previous-proxy-denials-throttle", false, againstPrevious(throttleDenials.proxied(), byP99)},
	{"previous-proxy-denials-grouped", false, againstPrevious(groupedDenials.proxied(), byP99)},
	{"previous-proxy-fleet", false, againstPrevious(fleet, byRate)},
	{"regional-latency", false, regionalLatency},
	{"connections-1-durable", false, sync1.againstTrio},
	{"connections-50-durable", false, sync50.againstTrio},
	{"connections-1", false, sync1.againstBaseline},
	{"connections-50", false, sync50.againstBaseline},
	{"async-1", false, async1.againstBaseline},
	{"async-50", false, async50.againstBaseline},
	{"async-follower", false, asyncFollower.againstBaseline},
	{"async-script", false, asyncScript.againstBaseline},
	{"cell-sync", false, sync50.againstCell},
	{"cell-async", false, async50.againstCell},
	{"cell-pipelined-sync", false, syncPipelines.againstCell},
	{"cell-pipelined-async", false, asyncPipelines.againstCell},
	{"proxy-script-durable", false, syncScript.proxied().againstTrio},
	{"proxy-script-sync", false, syncScript.proxied().againstBaseline},
	{"proxy-script-async", false, asyncScript.proxied().againstBaseline},
	{"proxy-script-pipelined", false, pipelinedScript.proxied().againstBaseline},
	{"proxy-script-twemproxy", false, asyncScript.proxied().againstTwemproxy},
	{"proxy-fleet", false, fleet.againstTrio},
	{"proxy-latency-durable", false, syncScript.proxied().at(2000).againstTrio},
	{"proxy-latency-async", false, asyncScript.proxied().at(2000).againstBaseline},
	{"proxy-ceiling", false, proxyCeiling},
	{"proxy-memory", false, proxyMemory},
	{"proxy-idle-node", false, idleNodeCPU},
	{"proxy-idle-survivor", false, idleSurvivorCPU},
	{"proxy-idle-own", false, idleOwnCPU},
	{"proxy-idle-connections", false, idleLinks},
	{"proxy-pause-killed", false, addedPause("is killed", syscall.SIGKILL)},
	{"proxy-pause-silent", false, addedPause("hangs", syscall.SIGSTOP)},
	{"shards-scaling", false, shardScaling},
	{"shards-cpu-pipelined", false, shardCPU("pipelined", shardPipelines)},
	{"shards-cpu-callers", false, shardCPU(callerCount(shardCallers.Conns), shardCallers)},
	{"shards-pause-moving", false, smallSplits.pause(movingKey, 1.5, 0.5)},
	{"shards-pause-staying", false, smallSplits.pause(stayingKey, 0.1, 0)},
	{"shards-million-moving", false, largeSplits.pause(movingKey, 0, 0)},
	{"shards-million-staying", false, largeSplits.pause(stayingKey, 0, 0)},
	{"envoy-sync", false, envoyRow{}.measure},
	{"envoy-async", false, envoyRow{Async: true}.measure},
	{"envoy-async-leader", false, envoyRow{Async: true, LeaderOnly: true}.measure},
	{"envoy-holds", false, envoyRow{Holds: true}.measure},
	{"failover", true, afterKills(failover)},
	{"failover-errors", false, afterKills(failoverErrors)},
	{"failover-silent", false, silentFailover},
	{"stability", false, stability},
	{"join", true, join},
	{"join-denials", true, joinDenials},
	{"neighbour-script", false, scriptFlood.measure},
	{"neighbour-keys", false, keysFlood.measure},
	{"neighbour-search", false, keySearch.measure},
	{"flooded-sync-leader", false, flooded{}.measure},
	{"flooded-async-follower", false, flooded{async: true, follower: true}.measure},
}

var bigRows = []row{
	{"memory-table", false, memoryTable},
	{"memory-process", false, memoryProcess},
	{"pauses-admitted", false, pausesOfAdmissions},
	{"restart-big", false, restartBig},
}

func rowNames() string {
	names := make([]string, len(rows))
	for i, r := range rows {
		names[i] = r.name
	}
	return strings.Join(names, ",")
}

// lacking is what the names of rows begin with that nobody gave the program for.
func (e *env) lacking() (prefixes []string) {
	if e.previous == "" {
		prefixes = append(prefixes, "previous-")
	}
	return prefixes
}

// choose finds the rows with those names. A name that no row has selects the rows that begin with it
// and a hyphen. "all" leaves out those that begin like one of lacking.
func choose(names string, lacking ...string) ([]row, error) {
	lacks := func(r row) bool {
		return slices.ContainsFunc(lacking, func(prefix string) bool { return strings.HasPrefix(r.name, prefix) })
	}
	var chosen []row
	for name := range strings.SplitSeq(names, ",") {
		matches := func(r row) bool { return r.name == name }
		switch {
		case name == "smoke":
			matches = func(r row) bool { return r.smoke }
		case name == "all":
			matches = func(r row) bool { return !lacks(r) }
		case !slices.ContainsFunc(rows, matches):
			matches = func(r row) bool { return strings.HasPrefix(r.name, name+"-") }
		}
		if !slices.ContainsFunc(rows, matches) {
			return nil, fmt.Errorf("-rows: no row %q, there are %s", name, rowNames())
		}
		for _, r := range rows {
			if matches(r) {
				chosen = append(chosen, r)
			}
		}
	}
	return chosen, nil
}
