//go:build linux && kubernetes

package kubernetes

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testcert"
)

const (
	firstSeed = "--addr=limitd-peers"
	bothSeeds = "--addr=limitd-peers,limitd-b-peers"
)

var shardReleases = [2]string{"limitd", "limitd-b"}

// TestShards follows docs/shards.md. One shard grows to two, and each then loses its quorum, and all its disks.
func TestShards(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ca, expiry, domain := testcert.NewCA(ns.dir, "ca"), time.Now().Add(time.Hour), "."+ns.name+".svc.cluster.local"
	ca.Issue("tls", expiry, "*.limitd-peers"+domain)
	ns.follow("Client TLS", "create secret")
	ns.sh(install + " --set tlsSecret=limitd-tls --wait")
	steady := ns.newShardApp("steady") // its last proxy starts before the split
	steady.deploy("--cluster", firstSeed)
	steady.checkNoErrors("one cluster")

	ca.Issue("tls", expiry, "*.limitd-peers"+domain, "limitd-peers")
	ns.follow("Client TLS", "create secret")
	ns.follow("Make the cluster shard 0")
	steady.deploy("--sharded", firstSeed)
	steady.checkNoErrors("one shard")

	ca.Issue("b", expiry, "*.limitd-b-peers"+domain, "limitd-b-peers")
	t.Log(ns.follow("Add a shard"))
	if ns.secret("limitd", "cluster-secret") == ns.secret("limitd-b", "cluster-secret") {
		t.Error("the shards have the same cluster secret")
	}
	restarting := ns.newShardApp("restarting")
	restarting.deploy("--sharded", bothSeeds)
	apps := []*shardApp{steady, restarting}
	for _, app := range apps {
		app.split.Store(true)
		app.checkNoErrors("the split")
	}

	for lost := range shardReleases {
		o := shardOutage{ns: ns, apps: apps, restarting: restarting, lost: lost}
		o.loseQuorum()
		o.loseDisks(lost == 1) // shard 0 comes back empty
	}
}

// shardOutage breaks and repairs one of two shards.
type shardOutage struct {
	ns         *namespace
	apps       []*shardApp
	restarting *shardApp
	lost       int
}

// script puts the guide's variables before some commands.
func (o shardOutage) script(commands string) string {
	return fmt.Sprintf("SHARD=%s POD=%[1]s-1 HEALTHY=%s\n", shardReleases[o.lost], shardReleases[1-o.lost]) + commands
}

func (o shardOutage) guide(words string) string {
	return o.script(o.ns.block("Back up and restore", "sh", words))
}

// destroy deletes pods and their volumes. They get no time to hand over their votes.
func (o shardOutage) destroy(numbers string) {
	o.ns.sh(o.script("kubectl delete pvc --wait=false data-$SHARD-" + numbers + "\nkubectl delete pod --grace-period=1 $SHARD-" + numbers))
}

// allowLoss lets the lost shard's counts fall back to those from before save, until the repair has been checked.
func (o shardOutage) allowLoss(save func()) {
	for _, app := range o.apps {
		l := app.shards[o.lost]
		allow := l.mark()
		defer allow()
		l.checkNoErrors("before the outage") // the followers have the marked calls by now
	}
	save()
}

func (o shardOutage) loseQuorum() {
	ns := o.ns
	o.allowLoss(func() {})
	o.destroy("{0,2}")
	o.restartAndCheck("has no quorum")
	command := regexp.MustCompile(`limitd cluster recover .*--yes`)
	plan := ns.await(o.guide("cluster recover"), command.String())
	ns.want(ns.sh(o.script("kubectl exec $POD -- "+command.FindString(plan))), "has a leader again", "limitd shard repair")
	o.repair("is recovered")
}

func (o shardOutage) loseDisks(hasBackup bool) {
	restore := o.guide("cluster init")
	if hasBackup {
		o.allowLoss(func() { o.ns.sh(o.guide("snapshot save")) })
		o.ns.refused(restore, "already")
	} else {
		restore, _, _ = strings.Cut(restore, " --from ")
		for _, app := range o.apps {
			c := app.shards[o.lost].callers[0]
			c.Lock()
			c.rewindTo = 0
			c.Unlock()
		}
	}
	o.destroy("{0,1,2}")
	o.restartAndCheck("has lost its disks")
	o.ns.await(o.script("kubectl get pods $SHARD-{0,1,2} -o jsonpath='{..status.phase}'"), "^Running Running Running$")
	o.ns.want(o.ns.sh(restore), "the cluster has started")
	o.restartAndCheck("has new disks")
	o.repair("is restored")
}

func (o shardOutage) restartAndCheck(state string) {
	o.ns.t.Helper()
	o.restarting.deploy("--sharded", bothSeeds)
	for _, app := range o.apps {
		step := fmt.Sprint("shard ", o.lost, " ", state)
		app.shards[1-o.lost].checkNoErrors(step) // calls wait during the first seconds of an outage, or of a proxy
		app.checkRate(step, o.lost)
		c := app.shards[o.lost].callers[0]
		c.Lock()
		if c.sinceFailure > 0 {
			o.ns.t.Errorf("shard %d %s, but serves %s", o.lost, state, c.key)
		}
		c.Unlock()
	}
}

func (o shardOutage) repair(state string) {
	o.ns.t.Helper()
	o.ns.sh(o.guide("shard repair"))
	o.ns.await(o.script("kubectl exec $POD -- limitd cluster wait --timeout 20s $SHARD-{0,1,2}\nkubectl exec $POD -- limitd cluster status --json"), `"voters": 3\b`)
	step := fmt.Sprint("shard ", o.lost, " ", state)
	for _, app := range o.apps {
		app.shards[o.lost].check(step, outage)
		c := app.shards[o.lost].callers[0]
		c.Lock()
		c.lastError = nil
		c.Unlock()
		app.shards[1-o.lost].checkNoErrors(step)
	}
}

// The pods need not run, because the chart reads only the first release's objects.
func TestShardNeedsItsOwnBackupPrefix(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	const values = " --set shardOf=limitd,upgradeCheck.enabled=false,nodeSelector.machine=none,env[0].name=LIMITD_BACKUP_TO,env[0].value=s3://bucket/"
	const second = "helm install limitd-b " + chart + image + values
	ns.refused(second+"b", "cannot read the first shard's Secret")
	ns.sh(install + values + "a")
	ns.refused(second+"a", "a prefix of its own")
	ns.sh(second + "b")
}
