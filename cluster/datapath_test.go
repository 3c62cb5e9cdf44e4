package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
)

func TestDataPathIsNotAPattern(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		for _, name := range []string{"n[1]", "n?", "*", `n\1`, "n["} {
			root := t.TempDir()
			plant := func(parts ...string) string {
				path := filepath.Join(root, filepath.Join(parts...))
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte("entries"), 0o600); err != nil {
					t.Fatal(err)
				}
				return path
			}
			c := startTestCluster(t, 1, func(cfg *Config) { cfg.DataDir, cfg.LogStore = filepath.Join(root, name), StoreWal })
			tn := c.leader()
			put(t, tn, "k")
			tn.Close()
			const segment = "00000000000000000099-0000000000000063.wal"
			neighbour, orphan := plant("n1", logstore.WalName, segment), plant(name, logstore.WalName, segment)
			c.start(tn)
			if !has(c.leader(), "k") || !datadir.Exists(neighbour) || datadir.Exists(orphan) {
				t.Errorf("%s: has its record: %t, neighbour's segment kept: %t, own orphan kept: %t", name, has(tn, "k"), datadir.Exists(neighbour), datadir.Exists(orphan))
			}
			if advice := advice(tn.cfg).mending(); !strings.Contains(advice, "`mv '"+tn.cfg.DataDir+"' '") {
				t.Errorf("a shell would expand the path: %s", advice)
			}
			plant("n1", backupsDir, "other.snapshot")
			plant(name, backupsDir, "mine.snapshot")
			if got := filepath.Base(advice(tn.cfg).newestBackup("away")); got != "mine.snapshot" {
				t.Errorf("%s: the advice names backup %s", name, got)
			}
		}
	})
}
