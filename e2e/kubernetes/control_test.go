//go:build linux && kubernetes

package kubernetes

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"limitd/internal/testutil/testcert"
)

const (
	controlIP   = "10.200.0.1"
	serviceCIDR = "10.96.0.0/16"
	volumes     = 200 // each is used once, and a run of all tests takes over 100

	// briefDomain is a second cluster domain, with the DNS setting that the guide recommends.
	briefDomain = "brief.local"
)

// kubeProxy leaves the kernel's connection tracking as it is.
const kubeProxy = "kube-proxy --proxy-mode=iptables --cluster-cidr=10.244.0.0/16 --oom-score-adj=0 --iptables-localhost-nodeports=false " +
	"--conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0 --conntrack-tcp-timeout-close-wait=0 --kubeconfig="

// startCluster runs in the sandbox, which is also the router between the machines and the tests' client.
func startCluster() error {
	for _, step := range []func() error{enterIsolated, mountDisks, buildImages, configureControlPlane, startControlPlane, startMachines, createVolumes} {
		if err := step(); err != nil {
			return fmt.Errorf("%w\n%s", err, daemonLogs())
		}
	}
	return nil
}

func configureControlPlane() error {
	ca := testcert.NewCA(state(), "ca")
	ca.Issue("api", time.Now().Add(24*time.Hour), controlIP)
	token := rand.Text()
	briefTTL, err := guideText("Shorten the DNS cache", "corefile")
	if err != nil {
		return err
	}
	markUsed(briefTTL)
	zone := func(domain, ttl string) string {
		return fmt.Sprintf("%s {\nbind %s\nkubernetes %[1]s {\nkubeconfig %[3]s\n%[4]s\n}\ncache 30\n}\n", domain, controlIP, state("kubeconfig"), ttl)
	}
	return writeFiles(state(), map[string]string{
		"tokens": token + ",admin,admin,system:masters\n",
		"kubeconfig": fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
users: [{name: test, user: {token: %q}}]
clusters: [{name: test, cluster: {server: "https://%s:6443", certificate-authority: %q}}]
`, token, controlIP, ca.CertFile),
		// cluster.local has kubeadm's cache times. No other name exists.
		"Corefile": zone("cluster.local", "ttl 30") + zone(briefDomain, briefTTL) +
			". {\nbind " + controlIP + "\ntemplate ANY ANY {\nrcode NXDOMAIN\n}\n}\n",
	})
}

func startControlPlane() error {
	const client = " --kubeconfig=kubeconfig --leader-elect=false --secure-port=0"
	err := errors.Join(
		runAll("ip address add "+controlIP+"/32 dev lo", "ip route add "+serviceCIDR+" dev lo src "+controlIP),
		daemon(state(), "etcd --data-dir=etcd --unsafe-no-fsync --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379"),
		daemon(state(), "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --bind-address="+controlIP+" --advertise-address="+controlIP+
			" --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens --authorization-mode=RBAC"+
			" --service-cluster-ip-range="+serviceCIDR+" --service-account-issuer=https://kubernetes.test"+
			" --service-account-key-file=api.crt --service-account-signing-key-file=api.key"+
			" --kubelet-preferred-address-types=InternalIP --feature-gates=SizeBasedListCostEstimate=false"+
			",PodTopologyLabelsAdmission=true"), // the default from Kubernetes 1.35
	)
	if err != nil {
		return err
	}
	if err := poll(2*time.Minute, func() error { return runAll("kubectl get --raw /readyz") }); err != nil {
		return err
	}
	return errors.Join(
		daemon(state(), "kube-controller-manager --root-ca-file=ca.crt --flex-volume-plugin-dir=flex --node-monitor-grace-period=30s"+client),
		daemon(state(), "kube-scheduler"+client),
		daemon(state(), tool("coredns/bin/coredns")+" -conf Corefile"),
	)
}

func startMachines() error {
	for _, m := range machines {
		if err := m.start(); err != nil {
			return err
		}
	}
	for _, m := range machines {
		if err := m.awaitReady(); err != nil {
			return err
		}
	}
	// For the tests' calls to Services. It needs the name of some node.
	return daemon(state(), kubeProxy+"kubeconfig --hostname-override="+machines[0].name())
}

// createVolumes makes volumes that any machine can mount, like network disks.
func createVolumes() error {
	var manifest strings.Builder
	manifest.WriteString(`apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: disk, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
allowVolumeExpansion: true
`)
	for i := range volumes {
		name := fmt.Sprint("volume-", i)
		if err := os.MkdirAll(state("volumes", name, "lost+found"), 0o700); err != nil {
			return err
		}
		fmt.Fprintf(&manifest, `---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %s}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: disk
  local: {path: %q}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
`, name, state("volumes", name))
	}
	if err := writeFiles(state(), map[string]string{"volumes.yaml": manifest.String()}); err != nil {
		return err
	}
	return runAll("kubectl create -f " + state("volumes.yaml"))
}

// daemonLogs returns the last lines of each program of the cluster.
func daemonLogs() []byte {
	out, _ := exec.Command("sh", "-c", `cd "$1" && tail -n 5 *.log n*/*.log | cut -c-400`, "-", state()).CombinedOutput()
	return out
}

// mountDisks keeps the pods' data in memory. They would otherwise share one disk with all machines'
// containers, on which a sync can take a second. The size reserves nothing, but the scheduler counts
// the pods' requests for ephemeral storage against it.
func mountDisks() error {
	const mount = "mount -n --mkdir -t tmpfs -o mode=755,size=100G tmpfs "
	lines := []string{mount + state("volumes")}
	for _, m := range machines {
		lines = append(lines, mount+state(m.name(), "lib", "kubelet"))
	}
	return runAll(lines...)
}
