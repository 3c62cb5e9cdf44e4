//go:build linux && kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// machine is a Kubernetes node. Machine N has the address 10.200.N.2, and its pods 10.244.N.0/24.
type machine struct {
	n      int
	init   *exec.Cmd
	groups cgroups
}

var machines = []*machine{{n: 1}, {n: 2}, {n: 3}, {n: 4}, {n: 5}}

func (m *machine) name() string { return fmt.Sprint("n", m.n) }

func (m *machine) zone() string { return fmt.Sprint("zone-", m.n%3) }

// expand replaces {n} with the machine's number.
func (m *machine) expand(text string) string {
	return strings.ReplaceAll(text, "{n}", strconv.Itoa(m.n))
}

// start boots the machine, with the disk that it had before.
func (m *machine) start() error {
	own, err := ownCgroups()
	if err != nil {
		return err
	}
	m.groups, err = own.child(m.name())
	if err != nil {
		return err
	}
	log, err := os.Create(state(m.name() + ".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	m.init = exec.Command("/proc/self/exe")
	m.init.Env = append(os.Environ(), fmt.Sprint(roleEnv, "=", m.n))
	m.init.Stdout, m.init.Stderr = log, log
	return startIsolated(m.init, func(pid int) error {
		return errors.Join(m.groups.add(pid), runAll(
			m.expand("ip link add n{n} type veth peer name eth0 netns ")+strconv.Itoa(pid),
			m.expand("ip address add 10.200.{n}.1/24 dev n{n}"),
			m.expand("ip link set n{n} up"),
			m.expand("ip route add 10.244.{n}.0/24 via 10.200.{n}.2"),
		))
	})
}

func (m *machine) awaitReady() error {
	return poll(2*time.Minute, func() error { return runAll("kubectl wait --for=condition=Ready --timeout=10s node/" + m.name()) })
}

// kill cuts the machine off first, so that no connection is closed, as in a power cut.
func (m *machine) kill() error {
	err := errors.Join(runAll("ip link delete "+m.name()), m.init.Process.Kill())
	m.init.Wait()
	// The next kubelet would wait for each dead container whose group it finds.
	return errors.Join(err, m.groups.remove())
}

// runMachine is a machine's first process. It returns only an error.
func runMachine(number string) error {
	n, err := strconv.Atoi(number)
	if err != nil {
		return fmt.Errorf("%s: %w", roleEnv, err)
	}
	m := &machine{n: n}
	for _, step := range []func() error{enterIsolated, m.mountCgroups, m.protectKernel, m.configure, m.startDaemons} {
		if err := step(); err != nil {
			return err
		}
	}
	for { // reap orphans
		if _, err := syscall.Wait4(-1, nil, 0, nil); err != nil && err != syscall.EINTR {
			return err
		}
	}
}

// mountCgroups shows the machine only its own groups, and the rest of /sys read-only.
func (m *machine) mountCgroups() error {
	own, err := ownCgroups()
	if err != nil {
		return err
	}
	runtime.LockOSThread() // only this thread and its children get the namespace
	if err := syscall.Unshare(syscall.CLONE_NEWCGROUP); err != nil {
		return err
	}
	lines := []string{"mount -t sysfs -o ro sysfs /sys", "mount -t tmpfs tmpfs /sys/fs/cgroup"}
	for options := range own {
		name, named := strings.CutPrefix(options, "name=")
		if named {
			options = "none," + options
		}
		lines = append(lines, "mkdir /sys/fs/cgroup/"+name, "mount -t cgroup -o "+options+" cgroup /sys/fs/cgroup/"+name)
	}
	return runAll(lines...)
}

// protectKernel makes the kernel's settings read-only, except those of the machine's own network.
// The kubelet insists on some values, so it gets private files that hold them.
func (m *machine) protectKernel() error {
	err := runAll("mount --bind /proc/sys/net /proc/sys/net", "mount --rbind /proc/sys /proc/sys", "mount -o remount,bind,ro /proc/sys")
	if err != nil {
		return err
	}
	for name, value := range map[string]string{
		"vm/overcommit_memory":      "1",
		"vm/panic_on_oom":           "0",
		"kernel/panic":              "10",
		"kernel/panic_on_oops":      "1",
		"kernel/keys/root_maxkeys":  "1000000",
		"kernel/keys/root_maxbytes": "25000000",
	} {
		err := errors.Join(writeFiles("/run/sysctl", map[string]string{name: value}), runAll("mount --bind -o ro /run/sysctl/"+name+" /proc/sys/"+name))
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *machine) configure() error {
	dir := state(m.name())
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		return err
	}
	err := writeFiles(dir, map[string]string{
		"resolv.conf": "",
		"cni/10.conflist": m.expand(`{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp",
"ipam": {"type": "host-local", "subnet": "10.244.{n}.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}`),
		"containerd.toml": fmt.Sprintf(`version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.zfs", "io.containerd.snapshotter.v1.devmapper"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = %q
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = %q, conf_dir = %q}
`, pauseImage, tool("debian/usr/lib/cni"), dir+"/cni"),
		"kubelet.yaml": fmt.Sprintf(`apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
featureGates: {KubeletInUserNamespace: true} # tolerates the read-only kernel settings
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
oomScoreAdj: 0
maxOpenFiles: %d
failSwapOn: false
clusterDNS: [%s]
clusterDomain: cluster.local
resolvConf: %[3]s/resolv.conf
volumePluginDir: %[3]s/flex
evictionHard: {memory.available: "0%%", nodefs.available: "0%%", imagefs.available: "0%%"}
imageGCHighThresholdPercent: 100
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
`, files.Max, controlIP, dir),
	})
	return errors.Join(err, syscall.Sethostname([]byte(m.name())), runAll(
		"mkdir -p "+dir+"/lib "+dir+"/log",
		"mount --rbind "+dir+"/lib /var/lib",
		"mount --bind "+dir+"/log /var/log",
		"mount --make-rshared /", // with the pods; enterIsolated has cut it off from the sandbox
		m.expand("ip address add 10.200.{n}.2/24 dev eth0"),
		"ip link set eth0 up",
		m.expand("ip route add default via 10.200.{n}.1"),
		m.expand("ip route add blackhole 10.244.{n}.0/24"), // a deleted pod's address is silent
	))
}

func (m *machine) startDaemons() error {
	dir := state(m.name())
	if err := daemon(dir, "containerd --config=containerd.toml"); err != nil {
		return err
	}
	prepare := importImages
	if _, err := os.Stat(dir + "/kubelet.log"); err == nil { // the disk has the images from an earlier boot
		prepare = func() error { return runAll("ctr version") }
	}
	if err := poll(time.Minute, prepare); err != nil {
		return err
	}
	return errors.Join(
		daemon(dir, m.expand("kubelet --config=kubelet.yaml --node-ip=10.200.{n}.2 --kubeconfig=")+state("kubeconfig")+
			" --node-labels=topology.kubernetes.io/zone="+m.zone()),
		daemon(dir, kubeProxy+state("kubeconfig")),
	)
}
