package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"limitd/cluster/internal/datadir"
)

// A node does not start with a file of a newer limitd, says which, and leaves it alone:
// what mends damage would destroy what is whole.
func TestNodeLeavesTheFilesOfANewerLimitdAlone(t *testing.T) {
	t.Parallel()
	for file, content := range map[string][]byte{
		datadir.IdentityFile: datadir.FormatText("limitd-identity 2", "n1\n3f9a0c11"),
		datadir.JoiningFile:  datadir.FormatText("limitd-joining 2", "witness"),
		"unfinished":         datadir.FormatText("limitd-unfinished 2", "moved"),
	} {
		runVirtual(t, file, func(t *testing.T) {
			c := startTestCluster(t, 1)
			tn := c.leader()
			if err := tn.Close(); err != nil {
				t.Fatal(err)
			}
			path := filepath.Join(tn.cfg.DataDir, file)
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			n, err := Open(tn.cfg, nil)
			if err == nil {
				n.Close()
			}
			wantNewer(t, err, path)
			if err != nil && (strings.Contains(err.Error(), "mv ") || strings.Contains(err.Error(), "corrupt")) {
				t.Errorf("it is called damaged: %v", err)
			}
			if now, _ := os.ReadFile(path); !bytes.Equal(now, content) {
				t.Errorf("the file is now %q", now)
			}
		})
	}
}
