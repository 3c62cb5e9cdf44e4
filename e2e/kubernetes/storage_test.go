//go:build linux && kubernetes

package kubernetes

import (
	"regexp"
	"strings"
	"testing"
)

const notDeployed = "The last revision is not deployed"

// withFunctions puts the guide's functions for a Helm release before a script.
func (ns *namespace) withFunctions(script string) string {
	return ns.block("Check the release", "sh") + ns.block("Start an idle pod", "sh") + script
}

// interrupt runs a block of the guide, and makes it fail at a command.
func (ns *namespace) interrupt(script, command string) {
	ns.t.Helper()
	out, _ := ns.try(strings.Replace(script, command, "echo interrupted && false && "+command, 1))
	ns.want(out, "(?m)^interrupted$")
}

// pid returns the process of a pod's node, in the sandbox.
func (ns *namespace) pid(pod string) string {
	ns.t.Helper()
	return ns.sh("pgrep -f '^/usr/bin/limitd serve .*--advertise=" + pod + ".limitd-peers." + ns.name + ".svc'")
}

// cutOff separates a pod from the other pods, inside its own network namespace. Its probes still pass.
func (ns *namespace) cutOff(pod string) (reconnect func()) {
	iptables := "nsenter --target " + ns.pid(pod) + " --net iptables --wait "
	for _, match := range []string{"--dport 7380", "--sport 7380", "--sport 6380"} {
		ns.sh(iptables + "-A INPUT ! -i lo -p tcp " + match + " -j DROP")
	}
	return func() { ns.sh(iptables + "-F INPUT") }
}

func (ns *namespace) recoverCommand(pod, lost string) string {
	return "POD=" + pod + " LOST=" + lost + "\n" + ns.block("On Kubernetes", "sh", "--lost")
}

// recoverFrom follows the guide for a lost quorum in a pod, and returns the explanation that it printed.
func (ns *namespace) recoverFrom(pod string) (plan string) {
	ns.t.Helper()
	ask := "POD=" + pod + "\n" + ns.block("On Kubernetes", "sh", "cluster recover\n")
	lost := regexp.MustCompile(`--lost (\S+) --yes`)
	plan = ns.await(ask, lost.String())
	ns.want(ns.sh(ns.recoverCommand(pod, lost.FindStringSubmatch(plan)[1])), "serves again")
	return plan
}

// lifeOf returns a text that changes when a pod's container restarts, or its readiness changes.
func (ns *namespace) lifeOf(pod string) string {
	ns.t.Helper()
	const ready = `.status.conditions[?(@.type=="Ready")]`
	return ns.field("pod "+pod, ".status.containerStatuses[*].containerID} {"+ready+".status} {"+ready+".lastTransitionTime")
}

// wantUndisturbed checks that a pod has been running and ready ever since lifeOf returned before.
func (ns *namespace) wantUndisturbed(pod, before string) {
	ns.t.Helper()
	if now := ns.lifeOf(pod); now != before || !strings.Contains(now, " True ") {
		ns.t.Errorf("%s has restarted or was not ready: it went from %q to %q", pod, before, now)
	}
}

func (ns *namespace) createBackupClaim() {
	ns.write("claim.yaml", `{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "limitd-backups"},
"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`)
	ns.sh("kubectl create -f claim.yaml")
}

// runBackupJob runs the CronJob's Job now, and returns its log.
func (ns *namespace) runBackupJob(name string) string {
	ns.t.Helper()
	ns.sh("kubectl create job " + name + " --from=cronjob/limitd-backup\nkubectl wait --for=condition=Complete --timeout=2m job/" + name)
	return ns.sh("kubectl logs job/" + name)
}

func TestVolumes(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Install", "helm install")
	load := ns.startLoad("limitd", nil)

	pods := ns.field("pods "+nodes, "..metadata.uid")
	ns.refused(upgrade+" --set storage.size=20Gi", "Grow the volumes")
	ns.sh(upgrade + " --set storage.size=10240Mi") // the same size
	grow := ns.withFunctions(ns.block("Grow the volumes", "sh"))
	ns.refused(upgrade+typo, "levle")
	ns.refused(grow, notDeployed)
	ns.sh(ns.rollBack(ns.deployedRevision()))
	ns.sh(grow)
	ns.want(ns.field("statefulset,pvc", "..spec.resources.requests.storage"), `^(20Gi ?){4}$`)
	if ns.field("pods "+nodes, "..metadata.uid") != pods {
		t.Error("growing the volumes restarted the pods")
	}
	load.check("larger claims", maxGap)
	// The test's spare volumes have 10Gi, so the larger claims of the next steps would never be bound.
	ns.sh("kubectl delete statefulset limitd --cascade=orphan\n" + upgrade + " --set storage.size=10Gi --wait")

	old := ns.field("pvc data-limitd-0", ".spec.volumeName")
	ns.follow("Replace a volume")
	ns.awaitVoters(3)
	if ns.field("pvc data-limitd-0", ".spec.volumeName") == old {
		t.Error("the pod still has its volume")
	}
	load.check("replacement of a volume", maxGap)

	const members = "kubectl exec limitd-1 -- limitd cluster nodes"
	recovery := ns.recoverCommand("limitd-1", "limitd-0,limitd-2")
	offline := ns.withFunctions(ns.block("On Kubernetes", "sh", "idle"))
	ns.want(ns.sh(members), `(?m)^limitd-1 .* `+ns.machineOf("limitd-1").zone()+`$`)
	ns.refused(recovery, "has a leader")
	ns.refused(offline, "Quorum: yes")
	reconnect := ns.cutOff("limitd-1")
	ns.await(members, "Quorum: no")
	ns.refused(offline, "Quorum: yes")
	ns.refused(ns.block("Replace a volume", "sh"), "Quorum: no")
	reconnect()
	ns.awaitVoters(3)
	load.check("a pod that is cut off", outage)

	allowLoss := load.mark()
	load.check("before the loss of two volumes", outage) // the survivor has the marked calls by now
	allowLoss()
	life := ns.lifeOf("limitd-1")
	ns.sh("kubectl delete pvc data-limitd-0 data-limitd-2 --wait=false\nkubectl delete pod limitd-0 limitd-2")
	ns.await(members, "Keep the data of limitd-1: .*limitd cluster recover")
	// The survivor stays in the Service, so that on_error can answer. The empty pods do not enter it.
	ns.want(ns.sh("kubectl get pods "+nodes), `limitd-0 +0/1`, `limitd-1 +1/1`, `limitd-2 +0/1`)
	ns.refused(upgrade+typo, "levle")
	ns.refused(offline, notDeployed)
	ns.want(ns.sh(ns.rollBack(ns.deployedRevision())), "warning: .*quorum") // the check does not block the repair
	ns.recoverFrom("limitd-1")
	ns.awaitVoters(3)
	ns.refused(recovery, "has a leader")
	load.check("recovery", outage)
	ns.wantUndisturbed("limitd-1", life)
}

func TestRestore(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Install", "helm install")
	load := ns.startLoad("limitd", nil)
	script := func(source string) string {
		return ns.withFunctions(ns.block("Restore", "sh", source) + ns.block("Restore", "sh", "delete pvc"))
	}
	restore := func(step string, allowLoss, run func()) {
		const cluster = "kubectl exec limitd-0 -- limitd cluster status | grep cluster_id"
		before := ns.sh(cluster)
		load.check("calls after the "+step, outage)
		allowLoss()
		run()
		ns.awaitVoters(3)
		load.check("restore of the "+step, outage)
		if ns.sh(cluster) == before {
			t.Error("the cluster was not replaced")
		}
	}

	fromWorkstation := script("<limitd.backup")
	ns.write("limitd.backup", "damaged")
	ns.refused(fromWorkstation, "restore standard input")
	allowLoss := load.mark()
	load.check("a restore of a damaged backup", maxGap) // a follower has the marked calls by now
	ns.follow("Back up", "snapshot save")

	// With this upgrade's values, the restore's new claim would never be bound.
	ns.refused(upgrade+" --set storage.className=absent", "Forbidden")
	ns.refused(fromWorkstation, notDeployed)
	ns.sh(ns.rollBack(ns.deployedRevision()))

	restore("workstation's backup", allowLoss, func() {
		ns.interrupt(fromWorkstation, "kubectl delete pod limitd-idle &&")
		ns.refused(ns.block("Back up", "sh", "snapshot save"), "not found") // and keeps the backup

		// Helm is killed in the last command, once it has started the pods.
		const last = upgrade + " --wait"
		ns.sh(strings.Replace(fromWorkstation, "  recreate\n", "{ "+last+" & kubectl wait --for=create --timeout=2m statefulset/limitd; kill -KILL $!; }", 1))
	})
	ns.refused(fromWorkstation, "pending-upgrade", notDeployed)
	ns.sh(ns.rollBack(ns.deployedRevision()))
	load.check("a repeated restore after an interrupted one", maxGap)

	// No revision of the release stops the cluster.
	ns.refused(upgrade+" --set idle.volume=scratch", "only for helm template")
	ns.sh("helm rollback limitd --wait")
	ns.awaitVoters(3)
	load.check("rollback after a restore", maxGap)

	ns.createBackupClaim()
	allowLoss = load.mark()
	ns.follow("Back up", "backup.enabled")
	ns.sh(upgrade + " --set 'backup.schedule=* * * * *'")
	ns.await("kubectl get pods --selector app.kubernetes.io/name=limitd-backup", "Completed")
	log, name := ns.follow("Back up", "logs"), `/backups/limitd-\S+`
	ns.want(log, name)
	restore("scheduled backup", allowLoss, func() {
		ns.sh("FILE=" + regexp.MustCompile(name).FindString(log) + "\n" + script("$FILE"))
	})
}

func TestInstallOnOldVolumes(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.sh(install + " --set replicas=2\nkubectl wait --for=create pvc/data-limitd-1\nhelm uninstall limitd")
	keys := ns.field("secret limitd", ".data")
	ns.refused(install+" --set replicas=1", "data-limitd-1 is left from a larger cluster")
	ns.sh(install + " --set replicas=2")
	if ns.field("secret limitd", ".data") != keys {
		t.Error("the second install did not keep the Secret")
	}
}
