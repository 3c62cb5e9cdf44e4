//go:build e2e

package frontend

import (
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestTwoProcessesOnOneDataDirectory(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), framework.ReservePorts(t, 4)
	first := framework.StartSingle(t, dir, ports)
	r := framework.Dial(t, framework.Addr(ports[0]))
	framework.Eventually(t, 10*time.Second, "the first process answers", func() bool {
		_, err := r.Throttle("k", 15, 16, 86400, 1)
		return err == nil
	})
	second := framework.StartSingle(t, dir, ports[2:])
	if code := second.Wait(10 * time.Second); code != 2 {
		t.Errorf("the second process ended with code %d, want 2", code)
	}
	if !strings.Contains(second.Out.String(), "limitd-data") {
		t.Errorf("the second process does not name the directory:\n%s", second.Out)
	}
	if got, err := r.Throttle("k", 15, 16, 86400, 1); err != nil || got[2] != 14 || !first.Running() {
		t.Errorf("the first process: %v, %v", got, err)
	}
}

func TestAddressBeyondLoopbackIsRefused(t *testing.T) {
	t.Parallel()
	port := framework.PortOf(framework.Addr(framework.ReservePorts(t, 1)[0]))
	for _, tc := range []struct{ flag, address, want string }{
		{"--listen", "0.0.0.0:" + port, "clients need no password: pass --requirepass-file"},
		{"--listen", ":" + port, "clients need no password: pass --requirepass-file"},
		{"--peer-listen", "0.0.0.0:" + port, "peers are not authenticated"},
		{"--listen", "nonsense", "\"nonsense\" is not host:port\n"},
	} {
		p := framework.Launch(t, t.TempDir(), "refused", "serve", tc.flag, tc.address)
		if code := p.Wait(10 * time.Second); code != 2 || !strings.Contains(p.Out.String(), tc.flag+": ") || !strings.Contains(p.Out.String(), tc.want) {
			t.Errorf("%s %s: code %d\n%s", tc.flag, tc.address, code, p.Out)
		}
	}
}

func TestOccupiedPortIsNamed(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), framework.ReservePorts(t, 4)
	framework.StartSingle(t, dir, ports)
	r := framework.Dial(t, framework.Addr(ports[0]))
	framework.Eventually(t, 10*time.Second, "the first process answers", func() bool { return r.Ping(t.Context()).Err() == nil })
	for _, tc := range [][]string{
		{"serve", "--listen", framework.Addr(ports[0]), "--peer-listen", framework.Addr(ports[2]), "--data-dir", "a"},
		{"serve", "--listen", framework.Addr(ports[2]), "--peer-listen", framework.Addr(ports[1]), "--data-dir", "b"},
	} {
		p := framework.Launch(t, dir, "second", tc...)
		if code := p.Wait(10 * time.Second); code != 2 || !strings.Contains(p.Out.String(), "address already in use") {
			t.Errorf("%v: code %d\n%s", tc, code, p.Out)
		}
	}
}

// TestSingleNodeMovesToOtherPorts: nobody but the node itself knows its
// addresses, so other flags next time must do.
func TestSingleNodeMovesToOtherPorts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for round := range int64(2) {
		ports := framework.ReservePorts(t, 2)
		p := framework.StartSingle(t, dir, ports)
		r := framework.Dial(t, framework.Addr(ports[0]))
		framework.Eventually(t, 10*time.Second, "it answers", func() bool {
			if !p.Running() {
				t.Fatalf("round %d: it has ended:\n%s", round, p.Out)
			}
			got, err := r.Throttle("k", 15, 16, 86400, 1)
			if err == nil && got[2] != 15-round {
				t.Fatalf("round %d: %v", round, got)
			}
			return err == nil
		})
		p.Terminate()
	}
}
