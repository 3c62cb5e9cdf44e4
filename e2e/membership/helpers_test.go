//go:build e2e

package membership

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// isVoter says whether the node asked sees a member with this id as a voter.
func isVoter(c framework.Client, id string) bool { return c.Members()[id].Is("voter") }

// awaitExit waits until the node has ended by itself with this code, saying each of these words in its last line.
func awaitExit(c *framework.Cluster, nd *framework.Node, code int, words ...string) {
	c.T.Helper()
	if got := nd.Wait(20 * time.Second); got != code {
		c.T.Errorf("%s ended with code %d, want %d:\n%s", nd.ID, got, code, framework.Tail(nd.Out.String(), 10))
	}
	last := framework.Tail(nd.Out.String(), 1)
	for _, w := range words {
		if !strings.Contains(last, w) {
			c.T.Errorf("%s does not say %q in its last line:\n%s", nd.ID, w, framework.Tail(nd.Out.String(), 5))
		}
	}
}

// awaitNodes waits until `cluster nodes --json` at a node gives these statuses, and a next
// step with the advice in it.
func awaitNodes(t *testing.T, at *framework.Node, statuses string, quorum bool, advice string) {
	t.Helper()
	var stdout string
	defer func() {
		if t.Failed() {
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
