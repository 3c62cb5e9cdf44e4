//go:build linux && kubernetes

package kubernetes

import (
	"regexp"
	"testing"
)

func TestVolumes(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Install", "helm install")
	load := ns.startLoad("limitd", nil)

	pods := ns.field("pods "+nodes, "..metadata.uid")
	ns.refused(upgrade+" --set storage.size=20Gi", "Grow the volumes")
	ns.sh(upgrade + " --set storage.size=10240Mi") // the same size
	ns.follow("Grow the volumes")
	ns.want(ns.field("statefulset,pvc", "..spec.resources.requests.storage"), `^(20Gi ?){4}$`)
	if ns.field("pods "+nodes, "..metadata.uid") != pods {
		t.Error("growing the volumes restarted the pods")
	}
	load.check("larger claims", maxGap)
	ns.sh("kubectl delete statefulset limitd --cascade=orphan\n" + upgrade + " --set storage.size=10Gi --wait") // what the test's volumes have

	old := ns.field("pvc data-limitd-0", ".spec.volumeName")
	ns.follow("Replace a volume")
	ns.awaitVoters(3)
	if ns.field("pvc data-limitd-0", ".spec.volumeName") == old {
		t.Error("the pod still has its volume")
	}
	load.check("replacement of a volume", maxGap)

	ns.refused(ns.block("Recover from a lost quorum", "sh", "limitd recover")) // the cluster has a quorum
	allowLoss := load.mark()
	load.check("before the loss of two volumes", outage) // the survivor has the marked calls by now
	allowLoss()
	ns.sh("kubectl delete pvc data-limitd-0 data-limitd-2 --wait=false\nkubectl delete pod limitd-0 limitd-2")
	ns.await(ns.block("Recover from a lost quorum", "sh", "cluster nodes\n"), "Keep the data of limitd-1: .*limitd recover")
	// The survivor stays in the Service, so that on_error can answer. The empty pods do not enter it.
	ns.want(ns.sh("kubectl get pods "+nodes), `limitd-0 +0/1`, `limitd-1 +1/1`, `limitd-2 +0/1`)
	ns.follow("Recover from a lost quorum", "limitd recover")
	ns.awaitVoters(3)
	load.check("recovery", outage)
}

func TestRestore(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Install", "helm install")
	load := ns.startLoad("limitd", nil)
	restore := func(step, script string, allowLoss func()) {
		const cluster = "kubectl exec limitd-0 -- limitd cluster status | grep cluster_id"
		before := ns.sh(cluster)
		load.check("calls after the "+step, outage)
		allowLoss()
		ns.follow("Restore", "delete pvc")
		ns.refused("head -c 100 limitd.backup | kubectl exec -i limitd-0 -- limitd snapshot restore - --data-dir /data/limitd --node limitd-0", "restore standard input")
		ns.sh(script)
		ns.awaitVoters(3)
		load.check("restore of the "+step, outage)
		if ns.sh(cluster) == before {
			t.Error("the cluster was not replaced")
		}
	}

	allowLoss := load.mark()
	load.check("before the backup", outage) // a follower has the marked calls by now
	ns.follow("Back up", "snapshot save")
	restore("workstation's backup", ns.block("Restore", "sh", "<limitd.backup"), allowLoss)

	ns.write("claim.yaml", `{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "limitd-backups"},
"spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}`)
	ns.sh("kubectl create -f claim.yaml")
	allowLoss = load.mark()
	ns.follow("Back up", "backup.enabled")
	ns.sh(upgrade + " --set 'backup.schedule=* * * * *'")
	ns.await("kubectl get pods --selector app.kubernetes.io/name=limitd-backup", "Completed")
	log, name := ns.follow("Back up", "logs"), `/backups/limitd-\S+`
	ns.want(log, name)
	restore("scheduled backup", "FILE="+regexp.MustCompile(name).FindString(log)+"\n"+ns.block("Restore", "sh", "$FILE"), allowLoss)
}
