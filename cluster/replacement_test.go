package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Nobody may guess what an unreadable one meant.
func TestDamagedUnfinishedFileIsNamedAndKeepsTheNodeStopped(t *testing.T) {
	virtual(t, func(t *testing.T) {
		golden, err := os.ReadFile("internal/recovery/testdata/unfinished_v1.golden")
		if err != nil {
			t.Fatal(err)
		}
		n := newTestCluster(t, 1).nodes[0]
		path := filepath.Join(n.cfg.DataDir, "unfinished")
		for _, b := range []string{"", string(golden[:30]), string(golden) + "x", strings.Replace(string(golden), "7383", "7384", 1), strings.Replace(string(golden), "finished 1", "finished 2", 1)} {
			if err := os.WriteFile(path, []byte(b), 0o600); err != nil {
				t.Fatal(err)
			}
			refuses(t, n, path, "unfinished.new")
			if _, err := Recover(n.cfg.DataDir, n.member()); err == nil || !strings.Contains(err.Error(), "unfinished") {
				t.Errorf("%q: %v", b, err)
			}
		}
	})
}
