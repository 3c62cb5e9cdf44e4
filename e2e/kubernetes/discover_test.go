//go:build linux && kubernetes

package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

const discovering = "pods --selector app=limitd"

// deployment is the Deployment of docs/kubernetes-deployment.md, under a load through the sidecar example.
type deployment struct {
	*namespace
	load   *load
	leader string
}

// appMachine is alone in its zone, so a node's pod could not leave it.
var appMachine = machines[2]

func startDeployment(t *testing.T) *deployment {
	ns := newNamespace(t)
	ns.want(ns.follow("Start the Deployment", "create secret"), "the cluster has started")
	example, err := os.ReadFile("../../deploy/sidecar/kubernetes.yaml")
	ns.must(err)
	ns.write("app.yaml", strings.NewReplacer("registry.example.com/app:1", pauseImage,
		"      initContainers:", "      nodeName: "+appMachine.name()+"\n      initContainers:").Replace(string(example)))
	ns.follow("Connect a Redis client")
	d := &deployment{namespace: ns, load: ns.startLoadAt(ns.forward("deployment/app", "6380"), "limitd", nil)}
	d.settle("cluster init")
	return d
}

// pods returns those that are not being deleted, sorted.
func (d *deployment) pods() []string {
	return strings.Fields(d.sh("kubectl get " + discovering +
		` -o go-template='{{range .items}}{{if not .metadata.deletionTimestamp}}{{.metadata.name}} {{end}}{{end}}'`))
}

// settle waits until three pods, none of them in gone, are the voters and the only running members.
// No call may have failed, or been lost or repeated. It only reads from the cluster.
func (d *deployment) settle(step string, gone ...string) {
	d.t.Helper()
	d.must(poll(4*time.Minute, func() error {
		time.Sleep(3 * time.Second) // kubectl is expensive
		pods := d.pods()
		if len(pods) != 3 || slices.ContainsFunc(pods, func(pod string) bool { return slices.Contains(gone, pod) }) {
			return fmt.Errorf("%s: the pods are %v", step, pods)
		}
		out, err := d.try("kubectl exec " + pods[0] + " -- limitd cluster nodes --json --addr 127.0.0.1")
		if err != nil {
			return err
		}
		var members []struct{ ID, Role, Status string }
		if err := json.Unmarshal([]byte(out), &members); err != nil {
			return err
		}
		var voters []string
		for _, m := range members {
			if m.Role == "spare" && m.Status != "ok" {
				continue
			}
			if m.Role == "spare" || m.Status != "ok" {
				return fmt.Errorf("%s: the members are %v", step, members)
			}
			if m.Role == "leader" {
				d.leader = m.ID
			}
			voters = append(voters, m.ID)
		}
		slices.Sort(voters)
		if !slices.Equal(voters, pods) {
			return fmt.Errorf("%s: the voters are %v, and the pods %v", step, voters, pods)
		}
		return nil
	}))
	d.load.checkNoErrors(step)
}

func TestDeploymentLosesAMachine(t *testing.T) {
	d := startDeployment(t)
	victims := append([]string{d.leader}, d.pods()...)
	victim := victims[slices.IndexFunc(victims, func(pod string) bool { return d.machineOf(pod) != appMachine })]
	dead := d.machineOf(victim)
	d.must(dead.kill())
	t.Cleanup(func() {
		d.must(dead.start())
		d.must(dead.awaitReady())
	})
	d.settle(fmt.Sprintf("loss of a machine (the leader's: %v)", victim == d.leader), victim)
}

func TestDeploymentStartsFromASavedState(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	ns.follow("Start the Deployment", "create secret")
	const take = "kubectl exec deployment/limitd -- limitd take k 9/365d --json --addr 127.0.0.1 --id "
	ns.await(take+"first", `"remaining": 8,`)
	ns.sh("POD=deployment/limitd\n" + ns.block("Start the Deployment", "sh", "snapshot save"))
	ns.want(ns.follow("Start the Deployment", "--replicas 0"), "the cluster has started")
	ns.await(take+"second", `"remaining": 7,`)
}

func TestDeploymentReplacesPods(t *testing.T) {
	t.Parallel()
	d := startDeployment(t)
	d.sh("kubectl delete pod --wait=false " + d.leader)
	d.settle("deletion of the leader's pod", d.leader)

	for _, step := range [][2]string{
		{"deletion of all pods", "kubectl delete --wait=false " + discovering},
		{"rolling update", "kubectl rollout restart deployment/limitd"},
		{"update of all pods at once", `kubectl patch deployment/limitd -p '{"spec": {"strategy": {"rollingUpdate": {"maxSurge": 3}}}}'
kubectl rollout restart deployment/limitd`},
	} {
		old := d.pods()
		d.sh(step[1])
		d.settle(step[0], old...)
	}

	old := d.pods()
	d.sh("kubectl set env deployment/limitd LIMITD_CLUSTER_SECRET=$(openssl rand -hex 32)")
	d.await("kubectl logs --selector app=limitd --tail=50", "waiting for the cluster.*cluster secret")
	if out, err := d.try("kubectl rollout status deployment/limitd --timeout 15s"); err == nil {
		t.Fatalf("an update with a wrong secret succeeded:\n%s", out)
	}
	wrong := slices.DeleteFunc(d.pods(), func(pod string) bool { return slices.Contains(old, pod) })
	d.sh("kubectl rollout undo deployment/limitd")
	d.settle("update with a wrong secret", wrong...)
	if now := d.pods(); len(wrong) != 3 || !slices.Equal(now, old) {
		t.Errorf("the pods went from %v to %v, and %v had the wrong secret", old, now, wrong)
	}
}
