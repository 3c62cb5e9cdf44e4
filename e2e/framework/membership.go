package framework

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// NewJoiner adds a node that is not in the configuration file, and that will join through another
// node. It does not start the node.
func (c *Cluster) NewJoiner(id string, through *Node, flags ...string) *Node {
	c.T.Helper()
	nd := c.newNode(id, filepath.Dir(c.Nodes[0].DataDir))
	nd.Args = append([]string{"serve", "--node", id, "--listen", nd.Addr, "--peer-listen", nd.PeerAddr, "--data-dir", nd.DataDir, "--join", through.Addr}, flags...)
	return nd
}

// Member is one row of RL.CLUSTER NODES.
type Member struct{ id, RaftID, Role string }

// Members returns the Raft members that this node knows, by ID, or nil if it does not answer. Nodes
// that are only listed in a file are left out.
func (c Client) Members() map[string]Member {
	rows, err := c.Do(context.Background(), "RL.CLUSTER", "NODES").Slice()
	if err != nil {
		return nil
	}
	out := map[string]Member{}
	for _, row := range rows {
		fields := named(row)
		m := Member{fields["id"].(string), fields["raft_id"].(string), fields["role"].(string)}
		if m.RaftID != "" {
			out[m.id] = m
		}
	}
	return out
}

// Is reports whether m is a member with the role "voter" or "nonvoter".
func (m Member) Is(role string) bool {
	return m.RaftID != "" && (m.Role != "nonvoter") == (role == "voter")
}

// Status returns the fields of RL.CLUSTER STATUS, or an empty map if the node does not answer.
func (c Client) Status() map[any]any {
	flat, _ := c.Do(context.Background(), "RL.CLUSTER", "STATUS").Result()
	return named(flat)
}

// named is a flat array of names and values as a map.
func named(reply any) map[any]any {
	fields := map[any]any{}
	flat, _ := reply.([]any)
	for i := 0; i+1 < len(flat); i += 2 {
		fields[flat[i]] = flat[i+1]
	}
	return fields
}

// AwaitVoters waits until each of the nodes that is running sees exactly these nodes as voters.
func (c *Cluster) AwaitVoters(d time.Duration, nodes ...*Node) {
	c.T.Helper()
	for _, nd := range nodes {
		if nd.Running() {
			c.AwaitVotersAt(d, nd, nodes...)
		}
	}
}

// AwaitVotersAt waits until the node asked sees exactly these voters.
func (c *Cluster) AwaitVotersAt(d time.Duration, asked *Node, voters ...*Node) {
	c.T.Helper()
	var want []string
	for _, nd := range voters {
		want = append(want, nd.ID)
	}
	slices.Sort(want)
	Eventually(c.T, d, fmt.Sprintf("%s sees the voters %v", asked.ID, want), func() bool {
		var got []string
		for id, m := range asked.Client.Members() {
			if m.Role != "nonvoter" {
				got = append(got, id)
			}
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
}

// TryChange runs `limitd cluster ARGS` against a node, and returns the error output and the exit code.
func (c *Cluster) TryChange(asked *Node, args ...string) (stderr string, code int) {
	c.T.Helper()
	_, stderr, code = RunCLI(c.T, append(append([]string{"cluster"}, args...), "--addr", asked.Addr)...)
	return stderr, code
}

// Change is like [Cluster.TryChange], but the command must succeed.
func (c *Cluster) Change(asked *Node, args ...string) {
	c.T.Helper()
	began := time.Now()
	if stderr, code := c.TryChange(asked, args...); code != 0 {
		c.T.Fatalf("limitd cluster %s at %s: code %d after %v: %s", strings.Join(args, " "), asked.ID, code, time.Since(began), stderr)
	}
}

// MakeLeader transfers leadership to nd, and waits until all nodes are ready.
func (c *Cluster) MakeLeader(nd *Node) {
	c.T.Helper()
	Eventually(c.T, 20*time.Second, nd.ID+" leads", func() bool {
		nd.Client.Do(c.T.Context(), "RL.CLUSTER", "TRANSFER", nd.ID)
		return nd.Client.InfoFields()["raft_role"] == "leader"
	})
	c.AwaitAllReady()
}
