//go:build deploy

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// debian is a container with its own systemd, users and loopback interface.
type debian struct {
	t    *testing.T
	root string
	init string // the process ID of its systemd
	halt func()
}

func (d *debian) boot() {
	t := d.t
	var console framework.Output
	cmd := exec.Command("unshare", "--mount", "--net", "testdata/boot.sh", d.root)
	cmd.Stdout = &console
	cmd.Stderr = &console
	power, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d.halt = func() {
		power.Close()
		if err := cmd.Wait(); err != nil {
			t.Errorf("the container: %v\n%s", err, framework.Tail(console.String(), 30))
		}
	}
	framework.Eventually(t, time.Minute, "systemd starts", func() bool {
		parent, _ := os.ReadFile(d.root + ".pid")
		pid, err := exec.Command("pgrep", "--exact", "--parent", strings.TrimSpace(string(parent)), "systemd").Output()
		d.init = strings.TrimSpace(string(pid))
		return len(parent) > 0 && err == nil
	})
	d.await("systemctl is-active multi-user.target", "^active")
}

func (d *debian) try(script string) (string, error) {
	cmd := exec.Command("nsenter", "--target", d.init, "--all", "--root", "--wd", "timeout", "120", "sh", "-ec", script)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// within repeats a script until it succeeds and its output matches.
func (d *debian) within(limit time.Duration, script, pattern string) string {
	d.t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(200 * time.Millisecond) {
		out, err := d.try(script)
		if err == nil && regexp.MustCompile(pattern).MatchString(out) {
			return out
		}
		if time.Now().After(end) {
			journal, _ := d.try("journalctl --lines 40")
			d.t.Fatalf("%s: %v, want %q:\n%s\n\n%s", script, err, pattern, out, journal)
		}
	}
}

func (d *debian) want(script, pattern string) string {
	d.t.Helper()
	return d.within(0, script, pattern)
}

func (d *debian) await(script, pattern string) {
	d.t.Helper()
	d.within(time.Minute, script, pattern)
}

// charge makes the n-th charge of one key through the proxy, and checks that all earlier ones count.
func (d *debian) charge(n int) {
	d.t.Helper()
	d.await(fmt.Sprintf("limitd take k 100/365d --addr 127.0.0.1:6379 --json --id call-%d", n), fmt.Sprintf(`"remaining": %d\b`, 100-n))
}

// Each package is installed, run, installed over itself and removed under systemd.
func TestDeploySystemd(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "systemd-nspawn")
	for format, commands := range map[string]struct{ install, remove string }{
		"deb": {"dpkg -i /limitd.deb", "dpkg -r limitd"},
		// On Debian, RPM's database does not know that useradd is installed.
		"rpm": {"rpm -U --replacepkgs --nodeps /limitd.rpm", "rpm -e limitd"},
	} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			d := &debian{t: t, root: filepath.Join(t.TempDir(), "root"), halt: func() {}}
			framework.MustRun(t, ".", "sh", "-ec", `mkdir "$0"; tar -xf "$1" -C "$0" --exclude './dev/*'; cp "$2" "$0/limitd.$3"`,
				d.root, distTool(t, "debian.tar"), distFile(t, "."+format), format)
			t.Cleanup(func() { d.halt() })
			d.boot()
			d.usePackage(commands.install, commands.remove)
		})
	}
}

func (d *debian) usePackage(install, remove string) {
	const units = " limitd limitd-proxy limitd-backup.timer"
	const show = "systemctl show --value --property "
	d.want(install, "")
	d.want(show+"ActiveState"+units, `^(inactive\s*){3}$`)
	d.want(`echo LIMITD_ADDR=127.0.0.1:6380 >>/etc/limitd/proxy.env
		sed -i 's/^#PROXY_FLAGS/PROXY_FLAGS/' /etc/limitd/proxy.env
		systemctl enable --now`+units, "")
	d.charge(1)
	for _, unit := range []string{"limitd", "limitd-proxy"} {
		process := "/proc/" + d.want(show+"MainPID "+unit, `^[1-9]`)
		d.want("stat -c %U "+process, "^limitd$")
		d.want("cat "+process+"/status", `(?s)CapBnd:\s0+\n.*NoNewPrivs:\s1`)
		d.want("cat "+process+"/mounts", `(?m)^\S+ / \S+ ro,`)
	}

	// Neither a reload nor an upgrade restarts anything.
	pids := d.want(show+"MainPID limitd limitd-proxy", "")
	d.want("systemctl reload limitd; "+install, "")
	d.charge(2)
	d.want(show+"MainPID limitd limitd-proxy", "^"+pids+"$")

	d.want("systemctl kill --signal KILL --kill-whom main limitd limitd-proxy", "")
	d.await(show+"NRestarts limitd limitd-proxy", `^1\s+1$`)
	d.charge(3)

	d.halt()
	d.boot()
	d.charge(4)
	d.want(show+"ActiveState"+units, `^(active\s*){3}$`)

	// The timer catches up on a run that it has missed. Only its random delay is taken away.
	d.want(`systemctl stop limitd-backup.timer
		mkdir /run/systemd/system/limitd-backup.timer.d
		printf '[Timer]\nRandomizedDelaySec=0\n' >/run/systemd/system/limitd-backup.timer.d/now.conf
		touch -d '2 hours ago' /var/lib/systemd/timers/stamp-limitd-backup.timer
		systemctl daemon-reload
		systemctl start limitd-backup.timer`, "")
	d.await("journalctl --boot --unit limitd-backup", "Finished")
	backup := d.want("ls /var/lib/limitd-backup/limitd-* | tail -1", "^/var")
	d.want("stat -c %U:%a "+backup, "^limitd:600$")
	d.want("limitd snapshot inspect "+backup, `(?m)^records +[1-9]`)

	d.useSocket()
	d.want(remove+"; rm -r /etc/systemd/system/limitd-proxy.socket.d", "")
	d.want(show+"ActiveState limitd-proxy.socket"+units, `^(inactive\s*){4}$`)
	d.want("test ! -e /usr/bin/limitd; test -s "+backup+"; find /etc/systemd -name 'limitd*'", "^$")
	d.want(install+"; systemctl start limitd", "")
	d.await("limitd take k 100/365d --addr 127.0.0.1:6380 --json --id last", `"remaining": 95\b`)
}
