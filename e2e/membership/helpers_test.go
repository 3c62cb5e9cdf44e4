//go:build e2e

package membership

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// isVoter says whether the node asked sees a member with this id as a voter.
func isVoter(c framework.Client, id string) bool { return c.Members()[id].Is("voter") }

// listNode adds a node to the configuration file, without starting it.
func listNode(c *framework.Cluster, id string) *framework.Node {
	nd := c.NewJoiner(id, c.Nodes[0])
	nd.Args = []string{"serve", "--config", c.ConfigFile, "--node", id}
	entry := fmt.Sprintf("[[node]]\nid = %q\nresp = %q\npeer = %q\ndata = %q\n", id, nd.Addr, nd.PeerAddr, nd.DataDir)
	testenv.Must(c.T, os.WriteFile(c.ConfigFile, []byte(testenv.ReadFile(c.T, c.ConfigFile)+entry), 0o600))
	return nd
}

// awaitNodes waits until `cluster nodes --json` at a node gives these statuses, and a next
// step with the advice in it.
func awaitNodes(t *testing.T, at *framework.Node, statuses string, quorum bool, advice string) {
	t.Helper()
	var stdout string
	defer func() {
		if testenv.Failed(t) {
			t.Log(stdout)
		}
	}()
	framework.Eventually(t, 20*time.Second, at.ID+" to report "+statuses, func() bool {
		stdout, _, _ = framework.RunCLI(t, "cluster", "nodes", "--json", "--addr", at.Addr)
		var rows []struct {
			Status   string
			Quorum   bool
			NextStep string `json:"next_step"`
		}
		if json.Unmarshal([]byte(stdout), &rows) != nil {
			return false
		}
		var got []string
		for _, r := range rows {
			got = append(got, r.Status)
		}
		return strings.Join(got, " ") == statuses && rows[0].Quorum == quorum && strings.Contains(rows[0].NextStep, advice)
	})
}

// printed are the names and values that a verb printed, one pair a line.
func printed(out string) map[string]string {
	fields := map[string]string{}
	for line := range strings.Lines(out) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), " "); ok {
			fields[name] = strings.TrimSpace(value)
		} else if name == "" {
			break // the text begins
		}
	}
	return fields
}
