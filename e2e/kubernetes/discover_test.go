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

// deployment is the Deployment of deploy/discover/README.md, under a load through a proxy.
type deployment struct {
	*namespace
	load   *load
	leader string
	voters map[string][]string // by zone
}

// appMachine runs the sidecar example. It is alone in its zone.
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

// member is a row of `limitd cluster nodes`.
type member struct{ ID, Role, Status, Zone string }

func (d *deployment) members(pod string) (members []member, _ error) {
	out, err := d.try("kubectl exec " + pod + " -- limitd cluster nodes --json")
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal([]byte(out), &members)
	return members, err
}

// settle is awaitPods after a step in which no call may have failed, or been lost or repeated.
func (d *deployment) settle(step string, gone ...string) {
	d.t.Helper()
	d.awaitPods(step, gone...)
	d.load.checkNoErrors(step)
}

// awaitPods waits until three pods, none of them in gone, are the voters and the only running members.
// It only reads from the cluster.
func (d *deployment) awaitPods(step string, gone ...string) {
	d.t.Helper()
	d.must(poll(4*time.Minute, func() error {
		time.Sleep(3 * time.Second) // kubectl is expensive
		pods := d.pods()
		if len(pods) != 3 || slices.ContainsFunc(pods, func(pod string) bool { return slices.Contains(gone, pod) }) {
			return fmt.Errorf("%s: the pods are %v", step, pods)
		}
		members, err := d.members(pods[0])
		if err != nil {
			return err
		}
		d.voters = map[string][]string{}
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
			d.voters[m.Zone] = append(d.voters[m.Zone], m.ID)
		}
		slices.Sort(voters)
		if !slices.Equal(voters, pods) {
			return fmt.Errorf("%s: the voters are %v, and the pods %v", step, voters, pods)
		}
		return nil
	}))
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
