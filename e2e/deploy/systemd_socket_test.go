//go:build deploy

package deploy

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// useSocket moves a running proxy to its socket unit, and restarts it ten times under load.
func (d *debian) useSocket() {
	d.want("systemctl show --value --property ActiveState,UnitFileState limitd-proxy.socket", `^inactive\sdisabled$`)
	d.want(`mkdir /etc/systemd/system/limitd-proxy.socket.d
		printf '[Socket]\nListenStream=\nListenStream=127.0.0.1:6379\n' >/etc/systemd/system/limitd-proxy.socket.d/override.conf
		systemctl daemon-reload
		systemctl stop limitd-proxy
		systemctl enable --now limitd-proxy.socket limitd-proxy`, "")
	defer d.startCaller("flask")()
	defer d.startCaller("once")()
	for range 10 {
		d.want("systemctl restart limitd-proxy; sleep 0.5", "")
	}
}

// startCaller runs a program of this machine in the container's network. finish checks what it has got.
func (d *debian) startCaller(kind string) (finish func()) {
	t := d.t
	var out framework.Output
	cmd := exec.CommandContext(t.Context(), "nsenter", "--target", d.init, "--net", testenv.Program(t, "python3-limits"), "testdata/restarted_proxy.py", kind)
	cmd.Stdout, cmd.Stderr = &out, os.Stderr
	running, err := cmd.StdinPipe()
	testenv.Must(t, err)
	testenv.Must(t, cmd.Start())
	framework.Eventually(t, time.Minute, "the first call", func() bool { return out.String() != "" })
	return func() {
		running.Close()
		testenv.Must(t, cmd.Wait())
		report := strings.TrimPrefix(out.String(), "calling\n")
		t.Logf("%s: %s", kind, report)
		var calls struct{ Answered, Charged int }
		testenv.Must(t, json.Unmarshal([]byte(report), &calls))
		if calls.Answered < 10 || calls.Charged != calls.Answered || strings.Contains(report, "refused") {
			t.Errorf("%s: want one charge for each answer, and no refused connection", kind)
		}
	}
}

func TestDeployProxyChecksSystemdsSocket(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ network, count, flags, want string }{
		{"tcp", "1", "--listen ADDR", "proxying"},
		{"unix", "1", "--listen unix:ADDR", "proxying"},
		{"tcp", "1", "--listen 127.0.0.1:1", "the same address"},
		{"unix", "1", "--listen unix:other", "the same address"},
		{"tcp", "1", "--listen ADDR --cluster", "disable limitd-proxy.socket"},
		{"tcp", "2", "--listen ADDR", "expected 1"},
	} {
		t.Run(tc.flags, func(t *testing.T) {
			node, err := net.Listen("tcp", "127.0.0.1:0")
			testenv.Must(t, err)
			defer node.Close()
			ln, err := net.Listen(tc.network, map[string]string{"tcp": "127.0.0.1:0", "unix": "@limitd-" + node.Addr().String()}[tc.network])
			testenv.Must(t, err)
			defer ln.Close()
			socket, err := ln.(interface{ File() (*os.File, error) }).File()
			testenv.Must(t, err)
			defer socket.Close()
			var out framework.Output
			cmd := exec.Command("sh", "-c", `LISTEN_PID=$$ LISTEN_FDS=$1 exec "$0" proxy --addr $2 $3`,
				framework.Binary, tc.count, node.Addr().String(), strings.Replace(tc.flags, "ADDR", ln.Addr().String(), 1))
			cmd.ExtraFiles, cmd.Stderr = []*os.File{socket}, &out
			testenv.Must(t, cmd.Start())
			defer cmd.Wait()
			defer cmd.Process.Kill()
			framework.Eventually(t, time.Minute, tc.want, func() bool { return strings.Contains(out.String(), tc.want) })
		})
	}
}
