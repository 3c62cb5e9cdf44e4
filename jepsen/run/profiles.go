package run

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// profiles are options that belong together, each with its name. What a profile names
// may be changed by the flag of the same name.
var profiles = map[string]Options{
	"run":      {Nemeses: "all", Time: 25 * time.Second, Nodes: 3, Workers: 12, Rate: 400},
	"none":     {Nemeses: "none", Time: 20 * time.Second, Nodes: 3, Workers: 12, Rate: 400},
	"soak":     {Nemeses: "all", Time: time.Minute, Nodes: 3, Workers: 24, Rate: 500},
	"selftest": {Nemeses: "none", Time: 6 * time.Second, Nodes: 3, Workers: 12, Rate: 400},
	"slow":     {Nemeses: "all", Time: time.Minute, Nodes: 3, Workers: 12, Rate: 200, Slow: true},

	// Real and false deaths of the leader, also on slow links.
	"failover": {Time: time.Minute, Nodes: 3, Workers: 12, Rate: 200, Slow: true,
		Nemeses: "reject-leader,reject-some,reject-one-way,slow-links,slow-node,kill-leader,kill-after-ack,power-one"},

	// No failures, so no asynchronous call may be lost.
	"orderly": {Time: time.Minute, Nodes: 3, Workers: 24, Rate: 500, Nemeses: "transfer,stop,rolling-restart,upgrade,stop-all,new-addresses"},

	// P9. The faults are those of package regional, each at least once.
	"regional":    {Nemeses: "all", Time: time.Minute, Nodes: 5, Workers: 8, Rate: 100, Slow: true, Regional: true},
	"ci-regional": {Nemeses: "far,cut,deaf,kill,stop,kill-leader", Time: 10 * time.Second, Nodes: 5, Workers: 8, Rate: 100, Slow: true, Regional: true},

	// Former members return after a recovery or a restore. Each fault is injected at least once.
	"ci-recovery": {Nemeses: "all", Time: 5 * time.Second, Nodes: 3, Workers: 6, Rate: 300, Recovery: true},

	// What `make jepsen` runs: each kind of fault, mixed with its kin.
	"ci-network": {Time: 18 * time.Second, Nodes: 3, Workers: 12, Rate: 400, TLS: true, First: "kill-leader",
		Nemeses: "isolate-leader,halves,bridge,mute,peers-only,clients-only,sever,kill-leader,kill-after-ack,kill-majority,pause,stop,transfer,transfer-storm"},
	"ci-machines": {Time: 18 * time.Second, Nodes: 3, Workers: 12, Rate: 400,
		Nemeses: "power-one,power-all,kill-all,lag,clock-leader,clock-all,clock-strobe,remove-leader,replace,demote,remove-partitioned"},
	"ci-disks": {Time: 18 * time.Second, Nodes: 3, Workers: 12, Rate: 400,
		Nemeses: "disk-full-leader,disk-stall-leader,disk-stall-follower,disk-slow-leader,disk-error-follower,damage-flip,damage-old,hostile-bytes,slow-cpu,power-majority"},
	"ci-transfers": {Time: 13 * time.Second, Nodes: 3, Workers: 12, Rate: 400, InOrder: true,
		Nemeses: "transfer-hung,undialable-leader,mute,deaf"},
	"ci-failover": {Time: 20 * time.Second, Nodes: 3, Workers: 12, Rate: 400, InOrder: true,
		Nemeses: "kill-leader,isolate-leader,pause,clients-only,peers-only"},
	"ci-orderly": {Time: 10 * time.Second, Nodes: 3, Workers: 12, Rate: 400, InOrder: true,
		Nemeses: "transfer,rolling-restart"},
	"ci-operations": {Time: 20 * time.Second, Nodes: 3, Workers: 12, Rate: 400, InOrder: true,
		Nemeses: "stop-all,new-addresses,overload"},
}

// CI are the profiles of `make jepsen`.
var CI = []string{"ci-network", "ci-machines", "ci-disks", "ci-transfers", "ci-failover", "ci-orderly", "ci-operations", "ci-regional", "ci-recovery"}

// Profile returns the options with this name.
func Profile(name string) (Options, error) {
	o, ok := profiles[name]
	if !ok {
		return o, fmt.Errorf("-profile: there is no profile %q: there are %s", name, strings.Join(Profiles(), ", "))
	}
	o.Profile, o.Seed, o.Env = name, 1, map[string]string{}
	return o, nil
}

// Profiles are their names.
func Profiles() []string { return slices.Sorted(maps.Keys(profiles)) }
