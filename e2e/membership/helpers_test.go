//go:build e2e

package membership

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// listNode adds a node to the configuration file, and returns it; nobody has read that yet.
func listNode(c *framework.Cluster, id string) *framework.Node {
	c.T.Helper()
	ports := framework.ReservePorts(c.T, 2)
	nd := &framework.Node{ID: id, Addr: framework.Addr(ports[0]), PeerAddr: framework.Addr(ports[1]), Client: framework.Dial(c.T, framework.Addr(ports[0])), DataDir: filepath.Join(c.Dir, id)}
	nd.Args = []string{"serve", "--config", c.ConfigFile, "--node", id}
	file, err := os.OpenFile(c.ConfigFile, os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = fmt.Fprintf(file, "[[node]]\nid = %q\nresp = %q\npeer = %q\ndata = %q\n", nd.ID, nd.Addr, nd.PeerAddr, nd.DataDir)
		file.Close()
	}
	if err != nil {
		c.T.Fatal(err)
	}
	c.Nodes = append(c.Nodes, nd)
	return nd
}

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
