//go:build linux && kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// startZoned starts the Deployment, and a load through a proxy that runs outside of all zones.
func startZoned(ns *namespace) *deployment {
	ns.want(ns.follow("Start the Deployment", "create secret"), "the cluster has started")
	ns.write("resolv.conf", "nameserver "+controlIP+"\n")
	address := fmt.Sprint("127.0.0.1:", 16000+namespaces.Add(1))
	proxy := exec.CommandContext(ns.t.Context(), "unshare", "--mount", "sh", "-c", "mount --bind resolv.conf /etc/resolv.conf && "+
		"exec limitd proxy --addr limitd-peers."+ns.name+".svc.cluster.local --listen "+address+" >proxy.log 2>&1")
	proxy.Dir = ns.dir
	ns.must(proxy.Start())
	ns.t.Cleanup(func() {
		proxy.Wait()
		if ns.t.Failed() {
			ns.t.Log(ns.try("tail -n 20 proxy.log"))
		}
	})
	ns.await("LIMITD_PASSWORD="+ns.secret("limitd", "password")+" limitd take first 9/s --addr "+address, ".")

	d := &deployment{namespace: ns, load: ns.startLoadAt(address, "limitd", nil)}
	d.settle("cluster init")
	d.wantZones(3)
	return d
}

// listSubnets edits the namespace's copy of the Deployment as the guide does before Kubernetes 1.35.
func (ns *namespace) listSubnets() *namespace {
	var subnets []string
	for _, m := range machines {
		subnets = append(subnets, m.zone()+m.expand("=10.244.{n}.0/24"))
	}
	example := ns.block("Zones", "yaml")
	line := regexp.MustCompile(`".*"`).ReplaceAllString(example, `"`+strings.Join(subnets, ",")+`"`)
	const file = "deploy/discover/kubernetes.yaml"
	manifest := regexp.MustCompile(`- \{name: LIMITD_ZONE,.*\n`).ReplaceAllString(ns.sh("cat "+file), line)
	ns.want(manifest, "name: LIMITD_ZONES")
	ns.must(os.Remove(filepath.Join(ns.dir, "deploy"))) // the link to the repository
	ns.write(file, manifest)
	markUsed(example)
	return ns
}

// wantZones checks that the voters are in n zones, and that each knows its own.
func (d *deployment) wantZones(n int) {
	d.t.Helper()
	if len(d.voters) != n {
		d.t.Fatalf("the voters are %v, want them in %d zones", d.voters, n)
	}
	for zone, pods := range d.voters {
		for _, pod := range pods {
			if actual := d.machineOf(pod).zone(); actual != zone {
				d.t.Fatalf("%s reports the zone %q, but runs in %s", pod, zone, actual)
			}
		}
	}
}

// killZones kills the zones' machines, and returns their names. They start again by the end of the test.
func (ns *namespace) killZones(zones ...string) (names string, revive func()) {
	var dead []*machine
	revive = sync.OnceFunc(func() {
		for _, m := range dead {
			ns.must(m.start())
		}
		for _, m := range dead {
			// After a short outage, the Node is still marked as ready, so ask the kubelet itself.
			ns.await("kubectl get --raw /api/v1/nodes/"+m.name()+"/proxy/healthz", "^ok$")
			ns.must(m.awaitReady())
			ns.await("kubectl get node "+m.name()+" -o jsonpath='{.spec.taints}'", "^$")
		}
	})
	ns.t.Cleanup(revive)
	for _, m := range machines {
		if slices.Contains(zones, m.zone()) {
			dead = append(dead, m)
			names += " " + m.name()
			ns.must(m.kill())
		}
	}
	return names, revive
}

// Each zone dies once, after a rolling update. The first stays down until its pod has been replaced,
// so the second update also has to bring the pods back to three zones.
func TestZoneDiesAfterEachUpdate(t *testing.T) {
	d := startZoned(newNamespace(t))
	for round, zone := range []string{"zone-0", "zone-1", "zone-2"} {
		old := d.pods()
		d.follow("Zones", "rollout restart")
		d.settle("rolling update", old...)
		d.wantZones(3)

		victim := d.voters[zone][0]
		if victim != d.leader {
			d.sh("kubectl exec " + victim + " -- limitd cluster transfer " + victim)
		}
		_, revive := d.killZones(zone)
		d.load.checkNoErrors("loss of " + zone + ", with the leader")
		if round == 0 {
			d.settle("replacement in another zone", victim)
			d.wantZones(2)
			d.want(d.sh("kubectl exec "+d.leader+" -- limitd cluster nodes"), "would lose its quorum with zone")
		}
		revive()
		d.settle("return of " + zone)
	}
}

// Two clusters share the outage. In one, a single voter survives, and new pods join it. In the other,
// a spare survives too, and the two lost voters later restart with their data.
func TestTwoZonesDie(t *testing.T) {
	const surviving = "zone-1"
	plain := startZoned(newNamespace(t))
	spared := startZoned(newNamespace(t).listSubnets())
	spare := spared.addSpare(surviving)
	former := slices.Concat(spared.voters["zone-0"], spared.voters["zone-2"])
	for _, pod := range former { // a pod that has been evicted would not restart
		spared.sh("kubectl patch pod " + pod + ` --type json -p '[{"op": "replace", "path": "/spec/tolerations/0/tolerationSeconds", "value": 3600}]'`)
	}
	alone, voter := plain.voters[surviving][0], spared.voters[surviving][0]
	lives := map[string]string{alone: plain.lifeOf(alone), voter: spared.lifeOf(voter), spare: spared.lifeOf(spare)}
	for _, d := range []*deployment{plain, spared} {
		allowLoss := d.load.mark()
		d.load.checkNoErrors("before the loss of two zones") // the survivors have the marked calls by now
		allowLoss()
	}

	_, revive := plain.killZones("zone-0", "zone-2")
	plan := spared.recoverFrom(spare)
	spared.want(plan, voter, spare, former[0], former[1])
	survivor := strings.Fields(plan)[0]
	spared.load.checkAfterOutage("recovery with a spare")
	plain.recoverFrom(alone)
	plain.load.checkAfterOutage("recovery")
	plain.settle("new pods in the last zone", slices.Concat(plain.voters["zone-0"], plain.voters["zone-2"])...)
	plain.wantZones(1)

	revive()
	for _, pod := range former {
		spared.await("kubectl get pod "+pod+" -o jsonpath='{..terminated.exitCode}'", `\b3\b`)
		spared.await("kubectl logs "+pod, "superseded")
		spared.want(spared.lifeOf(pod), " False ")
	}
	spared.load.checkNoErrors("restart of the former voters")
	spared.sh("kubectl scale deployment/limitd --replicas 3\nkubectl delete pod --wait=false --ignore-not-found " + strings.Join(former, " "))
	spared.settle("replacement of the former voters", former...)
	spared.want(strings.Join(spared.pods(), " "), voter, spare)
	spared.want(spared.field("pods "+voter+" "+spare, "..restartCount"), "^0 0$")
	spared.wantUndisturbed(survivor, lives[survivor])
	plain.load.checkNoErrors("return of the zones")
	plain.wantUndisturbed(alone, lives[alone])
}

// addSpare starts a fourth pod in a zone, and returns its name.
func (d *deployment) addSpare(zone string) string {
	old := d.pods()
	others := " --selector topology.kubernetes.io/zone!=" + zone
	defer d.sh("kubectl uncordon" + others)
	d.sh("kubectl cordon" + others + "\nkubectl scale deployment/limitd --replicas 4\nkubectl rollout status deployment/limitd")
	spare := slices.DeleteFunc(d.pods(), func(pod string) bool { return slices.Contains(old, pod) })[0]
	d.await("kubectl exec "+spare+" -- limitd cluster nodes", spare+" .* spare .* ok +"+zone)
	return spare
}

// checkAfterOutage is check for a step in which calls may fail, before one in which they may not.
func (l *load) checkAfterOutage(step string) {
	l.ns.t.Helper()
	l.check(step, outage)
	for _, c := range l.callers {
		c.Lock()
		c.lastError = nil
		c.Unlock()
	}
}

func TestRestoreWhileAZoneIsDown(t *testing.T) {
	d := startZoned(newNamespace(t))
	old := d.pods()
	restore := d.block("Restore a backup", "sh", "--replicas 0")
	d.write("limitd.backup", "damaged")
	if out, err := d.try(restore); err == nil || !slices.Equal(d.pods(), old) {
		t.Fatalf("a damaged backup did not stop the restore:\n%s", out)
	}
	allowLoss := d.load.mark()
	d.load.checkNoErrors("before the backup") // a follower has the marked calls by now
	d.follow("Save a backup")

	dead, _ := d.killZones("zone-0")
	d.load.checkNoErrors("loss of a zone")
	allowLoss()
	d.sh("DEAD='" + dead + "'\n" + d.block("Restore a backup", "sh", "delete node"))
	d.want(d.sh(restore), "the cluster has started")
	d.awaitPods("restore", old...)
	d.wantZones(2)
	d.load.checkAfterOutage("restore")
}
