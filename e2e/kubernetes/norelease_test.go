//go:build linux && kubernetes

package kubernetes

// As under Argo CD, these tests render the chart without access to the cluster, and have no Helm release.

import "testing"

const syncedValues = `
image: {repository: ` + repository + `, tag: ` + installedTag + `}
existingSecret: limitd-keys
drainSeconds: 0
clusterDomain: ` + briefDomain + "\n"

// sync applies a chart with values.yaml, and deletes the ConfigMaps that it no longer has.
func (ns *namespace) sync(chart, flags string) {
	ns.t.Helper()
	ns.sh("helm template limitd " + chart + " --values values.yaml --no-hooks" + flags +
		" | kubectl apply -f - --prune --prune-allowlist core/v1/ConfigMap --selector app.kubernetes.io/instance=limitd")
}

// preSync runs the check until it gives this verdict. It rightly gives another while a pod has stalled.
func (ns *namespace) preSync(flags, verdict string) {
	ns.t.Helper()
	ns.await(`kubectl delete jobs --all
job=$(helm template limitd `+chart+` --values values.yaml --show-only templates/check.yaml`+flags+` | kubectl apply -f - -o name | grep ^job)
kubectl wait --for=jsonpath='{.status.conditions[0].status}'=True --timeout=2m $job
kubectl logs $job`, verdict)
}

func TestStuckSync(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Argo CD and helm template", "create secret")
	ns.write("values.yaml", syncedValues)
	ns.write("first.toml", configWithUser("first"))
	const (
		first    = " --set-file config=first.toml"
		previous = " --set-file previousConfig=first.toml"
	)
	ns.sync(state("previous", chart), first)
	ns.awaitVoters(3)
	load := ns.startLoad("limitd-keys", nil)

	ns.preSync(first, "can take this upgrade")
	ns.preSync(otherStore, "Upgrade with previousConfig")
	ns.preSync(otherStore+previous, "can take this upgrade")
	ns.sync(chart, otherStore+previous)
	ns.awaitCrash("limitd-2", "bolt")
	ns.crash("limitd-0")
	ns.awaitUser("limitd-0", "first")

	// Kubernetes would refuse the label in a selector or a claim's template.
	ns.sync(chart, first+" --set commonLabels.team=edge")
	ns.sh("kubectl rollout status statefulset limitd")
	ns.preSync(otherStore, "can take this upgrade")
	ns.sync(chart, otherStore)
	ns.restartUntouched("first")
	load.check("restarts in a stuck sync", outage)
}

const placedValues = `
featureLevel: 6
storage: {size: 5Gi}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [n1, n2]}]}]
extraContainers:
  - name: extra
    image: ` + pauseImage + `
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
`

func TestVolumesWithoutRelease(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Argo CD and helm template", "create secret")
	values := syncedValues + placedValues + ns.block("Spread over zones", "yaml") + ns.block("Restrict the network", "yaml")
	ns.write("values.yaml", values)
	ns.sync(chart, "")
	markUsed(values)
	ns.awaitVoters(3)
	load := ns.startLoad("limitd-keys", nil)
	ns.want(ns.field("pods "+nodes, "..spec.nodeName"), "n3", "n4", "n5")
	ns.want(ns.sh("kubectl get pod/limitd-0 networkpolicy/limitd"), "2/2")

	functions := ns.block("Without a Helm release", "sh") + ns.block("Start an idle pod", "sh")
	grow := functions + ns.block("Grow the volumes", "sh")
	restore := functions + ns.block("Restore", "sh", "<limitd.backup") + ns.block("Restore", "sh", "delete pvc")
	const differs = "differ from what is installed"
	for _, other := range []string{"replicas: 1", "config: '# other'"} {
		ns.write("values.yaml", values+other)
		ns.refused(grow, differs)
	}
	ns.write("values.yaml", values)

	allowLoss := load.mark()
	load.check("before the backup", outage) // a follower has the marked calls by now
	ns.follow("Back up", "snapshot save")
	allowLoss()
	ns.sh(restore)
	ns.awaitVoters(3)
	load.check("restore", outage)

	allowLoss = load.mark()
	load.check("before the loss of two volumes", outage)
	allowLoss()
	ns.sh("kubectl delete pvc data-limitd-0 data-limitd-2 --wait=false\nkubectl delete pod limitd-0 limitd-2")
	ns.await("kubectl exec limitd-1 -- limitd cluster nodes", "Keep the data of limitd-1:")
	ns.sh(functions + ns.block("On Kubernetes", "sh", "idle"))
	ns.awaitVoters(3)
	load.check("recovery", outage)
	ns.want(ns.sh("kubectl exec limitd-0 -- limitd cluster status --json"), `"writes_entry": 6`)

	pods := ns.field("pods "+nodes, "..metadata.uid")
	ns.sh(grow)
	ns.want(ns.field("statefulset,pvc", "..spec.resources.requests.storage"), `^(20Gi ?){4}$`)
	ns.refused(restore, differs) // values.yaml has the old size
	ns.sync(chart, " --set storage.size=20Gi")
	if ns.field("pods "+nodes, "..metadata.uid") != pods {
		t.Error("growing the volumes restarted the pods")
	}
	load.check("larger claims", maxGap)
}
