//go:build linux && kubernetes

package kubernetes

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/fsm"
)

const (
	skipCheck = `--set upgradeCheck\.enabled=false`
	skipHooks = "helm rollback RELEASE REVISION --no-hooks"
	wrongTag  = " --set image.tag=typo,upgradeCheck.timeoutSeconds=15"
	backups   = " --set backup.enabled=true,backup.existingClaim=limitd-backups,backup.keep=1"
	typo      = " --set config=log.levle=1"
)

func (ns *namespace) machineOf(pod string) *machine {
	name := ns.field("pod "+pod, ".spec.nodeName")
	return machines[slices.IndexFunc(machines, func(m *machine) bool { return m.name() == name })]
}

func TestMachines(t *testing.T) {
	ns := newNamespace(t)
	ns.want(ns.follow("Install", "helm install"), "Quorum: yes")
	ns.want(ns.follow("Install", "password"), `^\w{64}$`)
	load := ns.startLoad("limitd", nil)

	leader := ns.leader()
	drained := ns.machineOf(leader)
	t.Cleanup(func() { ns.sh("kubectl uncordon " + drained.name()) })
	ns.sh("NODE=" + drained.name() + "\n" + ns.block("Outages and restarts", "sh", "drain"))
	ns.awaitVoters(3)
	if ns.machineOf(leader) == drained {
		t.Fatal("the drain did not move the leader's pod")
	}
	load.check("drain of the leader's machine", maxGap)

	dead := ns.machineOf("limitd-0")
	ns.must(dead.kill())
	t.Cleanup(func() {
		if dead.init.ProcessState != nil {
			ns.must(dead.start())
		}
		ns.must(dead.awaitReady())
	})
	ns.await("kubectl get endpointslices --selector kubernetes.io/service-name=limitd -o jsonpath='{..conditions.ready}'", "false")
	time.Sleep(maxGap) // for kube-proxy, and the calls that it sent there
	load.check("loss of a machine", outage)

	ns.refused(upgrade+restartPods, "restarting limitd-2 would cost the quorum", "bring back or replace limitd-0", skipCheck)
	ns.refused(upgrade+wrongTag, "limitd-check")
	ns.refused(strings.Replace(ns.block("Upgrade", "sh", "rollout restart"), "limitd-0", "limitd-1", 1), "limitd-0")
	replaceAnother := strings.NewReplacer("limitd-0", "limitd-2", "[12]", "[01]").Replace(ns.block("Replace a volume", "sh"))
	ns.refused(replaceAnother, "Start limitd-0")
	ns.want(ns.sh(upgrade+" --set service.annotations.restarts=nothing"), "the cluster can take this upgrade")
	ns.createBackupClaim()
	ns.sh(upgrade + backups)
	ns.want(ns.runBackupJob("backup"), "/backups/limitd-")
	load.check("upgrades while a machine is dead", maxGap)

	ns.must(dead.start())
	ns.awaitVoters(3)
	load.check("return of the machine", outage)
}

func TestUpgrade(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.sh("helm install limitd " + state("source", chart) + image + " --set image.tag=" + released + " --wait")
	load := ns.startLoad("limitd", nil)

	keys := ns.field("secret limitd", ".data")
	ns.sh("kubectl annotate secret limitd helm.sh/resource-policy-") // as kubectl replace does
	ns.sh(regexp.MustCompile(`kubectl .*=keep`).FindString(ns.refused(upgrade, "could delete the Secret")))
	ns.want(ns.sh(upgrade+" --wait"), "the configuration is valid")
	ns.sh("helm rollback limitd --wait")
	ns.sh(upgrade + " --wait")
	if ns.field("secret limitd", ".data") != keys {
		t.Fatal("the new chart did not keep the Secret")
	}
	pods := ns.field("pods "+nodes, "..metadata.uid")
	ns.sh(upgrade + " --wait")
	if ns.field("pods "+nodes, "..metadata.uid") != pods {
		t.Error("an upgrade restarted the pods, with the same chart, image and values")
	}
	ns.follow("Back up", "snapshot save")
	restore := ns.withFunctions(ns.block("Restore", "sh", "<limitd.backup") + ns.block("Restore", "sh", "delete pvc"))
	ns.refused(strings.Replace(restore, "--timeout 3m", "--timeout 8s", 1), "timed out")
	ns.await("kubectl describe pod limitd-idle", `unknown command "idle"`)
	load.check("new chart with the released image", maxGap)

	ns.want(ns.sh(upgrade+" --dry-run=server --set podSecurityContext.runAsUser=1000"), `"fsGroup":65532,.*"runAsUser":1000`)
	ns.want(ns.follow("Upgrade", "image.tag"), "the cluster can take this upgrade")
	ns.want(ns.field("pods "+nodes, "..spec.containers[0].image"), `^(\S+:`+upgradedTag+` ?){3}$`)
	load.check("rolling upgrade from the release", maxGap)

	refusal := ns.refused(upgrade+typo, "levle", skipCheck)
	ns.want(ns.sh("kubectl logs job/"+regexp.MustCompile(`limitd-check-\w+`).FindString(refusal)), "levle")
	ns.refused(upgrade+" --set existingSecret=absent", "/etc/limitd/secrets", skipCheck)
	ns.refused(upgrade+" --set policy=nonsense", "not a valid policy document", skipCheck)
	ns.sh("kubectl delete pod limitd-0")
	ns.awaitVoters(3)
	load.check("restart of a pod after a typo in config", maxGap)

	ns.want(ns.sh(upgrade+wrongTag+",upgradeCheck.enabled=false"), "WARNING: upgrades are not checked")
	ns.await("kubectl get pod limitd-2", "ErrImage|ImagePull")
	ns.want(ns.sh(upgrade+" --set image.tag="+upgradedTag+",upgradeCheck.enabled=true,upgradeCheck.timeoutSeconds=180 --wait"), "can take this upgrade")
	ns.awaitVoters(3)
	load.check("repair of an unchecked upgrade", maxGap)
}

// upgradeAndReturn follows the guide from a release with a feature level, back to it, and forward without
// the hold. Another return must then be refused exactly if the level has risen.
func upgradeAndReturn(t *testing.T, tag string, level int) (*namespace, *load) {
	const (
		section = "Return to the previous release"
		status  = "kubectl exec limitd-0 -- limitd cluster status --json"
	)
	ns := newNamespace(t)
	ns.sh("helm install limitd " + sources()[tag] + "/" + chart + image + " --set image.tag=" + tag + " --wait")
	load := ns.startLoad("limitd", nil)
	hold := func(level int) string { return fmt.Sprint("featureLevel=", level) }
	wantImage := func(tag string) {
		ns.awaitVoters(3)
		ns.want(ns.field("pods "+nodes, "..spec.containers[0].image"), `^(\S+:`+tag+` ?){3}$`)
	}
	adapt := strings.NewReplacer(lastTag, tag, hold(lastLevel), hold(level))
	back := adapt.Replace(ns.block(section, "sh", "image.tag="+lastTag))

	ns.sh(adapt.Replace(ns.block(section, "sh", hold(lastLevel))))
	wantImage(installedTag)
	ns.sh(back)
	wantImage(tag)
	load.check("upgrade and return to the previous release", maxGap)

	ns.follow(section, "featureLevel=0")
	wantImage(installedTag)
	ns.await(status, fmt.Sprint(`"writes_entry": `, fsm.ReadsEntry))
	if level == fsm.ReadsEntry {
		ns.sh(back)
		wantImage(tag)
		return ns, load
	}
	ns.refused(back, fmt.Sprintf("at feature level %d, and the image reads at most level %d", fsm.ReadsEntry, level))
	ns.refused(upgrade+" --set "+hold(level), fmt.Sprint("already at feature level ", fsm.ReadsEntry))
	return ns, load
}

func TestLastRelease(t *testing.T) {
	t.Parallel()
	_, load := upgradeAndReturn(t, lastTag, lastLevel)
	load.check("upgrade and return without the hold", maxGap)
}

func TestImageThatReportsALowerLevel(t *testing.T) {
	t.Parallel()
	_, load := upgradeAndReturn(t, reportingTag, 7)
	load.check("refused returns", maxGap)
}

func TestPreviousRelease(t *testing.T) {
	t.Parallel()
	ns, load := upgradeAndReturn(t, previousTag, 6)

	// The old revision's Job cannot know.
	good := ns.deployedRevision()
	ns.sh(ns.rollBack("1"))
	ns.awaitCrash("limitd-2", "version")
	ns.sh(ns.rollBack(good))
	ns.awaitVoters(3)
	load.check("returns after the level has risen", maxGap)

	// This image reports its level. The pods need not follow.
	ns.sh(upgrade + " --set image.tag=" + upgradedTag)
	ns.want(ns.field("job limitd-check-image", ".status.succeeded"), "^1$")
}

func TestRollback(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Install", "helm install")
	load := ns.startLoad("limitd", nil)

	ns.sh(upgrade + " --dry-run=client")
	const move = `kubectl patch secret limitd --type json --patch '[{"op": "move", "from": "/data/%s", "path": "/data/%s"}]'`
	ns.sh(fmt.Sprintf(move, "metrics-password", "other"))
	ns.refused(upgrade, "has no key metrics-password")
	ns.sh(fmt.Sprintf(move, "other", "metrics-password"))

	ns.refused(upgrade+typo, "levle")
	ns.sh(upgrade)
	ns.refused("helm rollback limitd", "levle", skipHooks, "shows as deployed") // to the refused revision
	ns.refused(upgrade, "another operation")
	ns.want(ns.sh(ns.rollBack(ns.deployedRevision())), "the cluster can take this upgrade")
	load.check("rollback to refused values", maxGap)

	good := ns.deployedRevision()
	ns.sh(upgrade + wrongTag + ",upgradeCheck.enabled=false")
	ns.await("kubectl get pod limitd-2", "ErrImage|ImagePull")
	unchecked := ns.deployedRevision()
	ns.want(ns.sh(ns.rollBack(good)), "the cluster can take this upgrade")
	ns.awaitVoters(3)
	ns.refused(ns.rollBack(unchecked), "limitd-check")
	load.check("repair by a rollback", maxGap)
}

func TestFailedInstall(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.refused(install+wrongTag, "limitd-check")
	ns.want(ns.follow("If the upgrade's Job fails", "events"), "limitd:typo", "DeadlineExceeded")
	ns.refused(upgrade+" --set image.tag=,upgradeCheck.timeoutSeconds=180"+typo, "levle")

	// With one machine, the check passes and two pods cannot be scheduled.
	oneMachine := ` --set 'nodeSelector.kubernetes\.io/hostname=` + machines[0].name() + `',resources.requests.cpu=10m`
	ns.sh(upgrade + " --set config=" + oneMachine)
	ns.await("kubectl get pods "+nodes, `0/1 +Running`)
	ns.want(ns.sh(upgrade+" --set antiAffinity=preferred"), "kubectl delete statefulset limitd")
	ns.follow("If the first install fails")
	ns.awaitVoters(3)
	ns.startLoad("limitd", nil)
}

func TestScale(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.sh(install + " --set replicas=1 --wait")
	load := ns.startLoad("limitd", nil)
	first := ns.field("pod limitd-0", ".metadata.uid")
	ns.follow("Scale", "replicas=5")
	ns.awaitVoters(5)
	load.check("from 1 to 5 pods", outage)

	ns.refused("helm rollback limitd", "still members: limitd-1, limitd-2, limitd-3, limitd-4", skipHooks)
	ns.sh(ns.rollBack(ns.deployedRevision()))
	ns.refused(upgrade+" --set replicas=3", "still members: limitd-3, limitd-4", "cluster remove", skipCheck)
	ns.follow("Scale", "cluster remove")
	ns.awaitVoters(3)
	if ns.field("pod limitd-0", ".metadata.uid") != first {
		t.Error("scaling restarted a pod")
	}
	load.check("from 5 to 3 pods", outage)

	ns.await("kubectl get poddisruptionbudget limitd -o jsonpath='{.status.expectedPods} {.status.disruptionsAllowed}'", "^3 1$")
	evict := func(pod string) string {
		return `kubectl create --raw /api/v1/namespaces/` + ns.name + `/pods/` + pod + `/eviction -f - <<<'` +
			`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "` + pod + `"}}'`
	}
	ns.sh(evict("limitd-0"))
	ns.refused(evict("limitd-1"), "disruption budget")
	ns.await("kubectl get pod limitd-0 -o jsonpath='{.metadata.uid}' | grep -v "+first, ".")
	ns.awaitVoters(3)
	load.check("eviction after scaling down", maxGap)
}
