//go:build linux && kubernetes

package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testcert"
)

// The sidecar example, with TLS, gives its clients no error while the leader's pod is deleted and the
// release is upgraded.
func TestSidecar(t *testing.T) {
	t.Parallel()
	ns := newNamespace(t)
	testcert.NewCA(ns.dir, "ca").Issue("tls", time.Now().Add(time.Hour), "*.limitd-peers."+ns.name+".svc.cluster.local")
	ns.follow("Client TLS", "create secret")
	ns.sh(install + " --set tlsSecret=limitd-tls --wait")
	ns.awaitVoters(3)

	example, err := os.ReadFile("../../deploy/sidecar/kubernetes.yaml")
	ns.must(err)
	ns.write("app.yaml", strings.NewReplacer("#tls ", "", "registry.example.com/app:1", pauseImage).Replace(string(example)))
	ns.follow("Connect a Redis client")

	load := ns.startLoadAt(ns.forward("deployment/app", "6380"), "limitd", nil)
	check := func(step string) {
		load.check(step, outage) // a call that waits too long is an error
		for _, c := range load.callers {
			c.Lock()
			if c.lastError != nil {
				t.Errorf("%s: the %s caller got an error: %v", step, c.key, c.lastError)
			}
			c.Unlock()
		}
	}
	ns.sh("kubectl delete pod " + ns.leader())
	ns.awaitVoters(3)
	check("deletion of the leader's pod")
	ns.follow("Upgrade", "image.tag")
	ns.awaitVoters(3)
	check("rolling upgrade")
	ns.want(ns.field("pods --selector app=app", ".items[*].status.initContainerStatuses[*].restartCount"), "^0$")
}

// forward returns an address that leads to a port on the loopback interface of a pod.
func (ns *namespace) forward(pod, port string) string {
	ns.t.Helper()
	cmd := exec.CommandContext(ns.t.Context(), "kubectl", "--kubeconfig", filepath.Join(ns.dir, "kubeconfig"),
		"port-forward", "--address", "127.0.0.1", pod, ":"+port)
	log, err := os.Create(filepath.Join(ns.dir, "port-forward.log"))
	ns.must(err)
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	ns.must(cmd.Start())
	ns.t.Cleanup(func() { cmd.Wait() })
	ns.await("cat port-forward.log", "Forwarding from")
	return regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(ns.sh("cat port-forward.log"))
}
