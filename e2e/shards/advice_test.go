//go:build shards

package shards

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// After a restore or a recovery, the command and the console say that a shard does not serve yet.
func TestRestoreAndRecoveryAdviseARepair(t *testing.T) {
	t.Parallel()
	const advice = "is shard 1, so it serves no keys until you run `limitd shard repair`"
	s := startSite(t)
	restore := func(sh *shard) string {
		file := filepath.Join(t.TempDir(), "backup.snapshot")
		s.run("snapshot", "save", "--addr", sh.awaitLeading().Addr, "--output", file)
		sh.wipe()
		out := s.run("cluster", "init", "--addr", sh.addr, "--from", file)
		sh.awaitHealthy()
		return out
	}
	if out := restore(s.shards[0]); strings.Contains(out, "shard") {
		t.Errorf("the restore of an unsharded cluster says:\n%s", out)
	}
	s.enable()
	b := s.split(s.shards[0])
	survivor, console := b.Nodes[0], framework.ReserveAddr(t, 1)
	survivor.Args = append(survivor.Args, "--http-listen", console)
	if out := restore(b); !strings.Contains(out, advice) {
		t.Errorf("the restore says:\n%s", out)
	}
	s.awaitOverview(console, `"shard":{"number":1,"serves":false}`)
	s.run("shard", "repair", "--addr", b.addr)
	s.awaitOverview(console, `"shard":{"number":1,"serves":true}`)

	b.Nodes[1].Kill()
	b.Nodes[2].Kill()
	framework.Eventually(t, 2*time.Minute, "a recovery is allowed", func() bool {
		time.Sleep(2 * time.Second) // it is refused for 30 s
		_, code := s.try("cluster", "recover", "--addr", survivor.Addr)
		return code == 0
	})
	out := s.run("cluster", "recover", "--addr", survivor.Addr, "--lost", "b2,b3", "--yes")
	if strings.Contains(out, "serves again") || !strings.Contains(out, advice) {
		t.Errorf("the recovery says:\n%s", out)
	}
}

// awaitOverview waits until the data of a node's console has a text.
func (s *site) awaitOverview(addr, want string) {
	s.t.Helper()
	web := http.Client{Transport: &http.Transport{TLSClientConfig: s.secure.Clone()}, Timeout: 10 * time.Second}
	defer web.CloseIdleConnections()
	framework.Eventually(s.t, time.Minute, "the overview has "+want, func() bool {
		response, err := web.Get("https://default:" + password + "@" + addr + "/console/api/overview")
		if err != nil {
			return false
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		return strings.Contains(string(text), want)
	})
}
