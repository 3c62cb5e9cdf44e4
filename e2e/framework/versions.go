package framework

import (
	"context"
	"slices"
)

// The newest entry versions that this build and the build with the tag nextformat can read.
const (
	ThisEntry = 7
	NextEntry = ThisEntry + 1
)

// StartBuild starts a node with another build of limitd.
func (c *Cluster) StartBuild(bin string, nd *Node) {
	c.T.Helper()
	nd.Process = LaunchProgram(c.T, bin, nil, c.Dir, nd.ID, nd.Args...)
}

// WritesEntry returns the entry version that the node would write as the leader, or 0 if it reports
// none.
func (c Client) WritesEntry() int64 {
	flat, _ := c.Do(context.Background(), "RL.CLUSTER", "STATUS").Slice()
	if i := slices.Index(flat, any("writes_entry")); i >= 0 {
		return flat[i+1].(int64)
	}
	return 0
}

// HasHeardAll reports whether the node has received every member's status, and so knows which versions
// they can read.
func (c Client) HasHeardAll() bool {
	rows, _ := c.Do(context.Background(), "RL.CLUSTER", "NODES").Slice()
	for _, row := range rows {
		flat := row.([]any)
		if i := slices.Index(flat, any("applied")); flat[i+1] == int64(0) {
			return false
		}
	}
	return len(rows) > 0
}
