package e2e

import (
	"context"
	"slices"
)

// The newest versions of the entry that this build and the next one read.
const (
	thisEntry = 7
	nextEntry = thisEntry + 1
)

// startBuild starts a node with another build of limitd.
func (c *cluster) startBuild(bin string, nd *node) {
	c.t.Helper()
	nd.process = launchBinary(c.t, bin, nil, c.dir, nd.id, nd.args...)
}

// writesEntry is the version in which the node would write entries as the leader; 0 if it does not say.
func (c client) writesEntry() int64 {
	flat, _ := c.Do(context.Background(), "RL.CLUSTER", "STATUS").Slice()
	if i := slices.Index(flat, any("writes_entry")); i >= 0 {
		return flat[i+1].(int64)
	}
	return 0
}

// hasHeardAll says whether the node knows of every other one what it has applied, which is in the same status as what it reads.
func (c client) hasHeardAll() bool {
	rows, _ := c.Do(context.Background(), "RL.CLUSTER", "NODES").Slice()
	for _, row := range rows {
		flat := row.([]any)
		if i := slices.Index(flat, any("applied")); flat[i+1] == int64(0) {
			return false
		}
	}
	return len(rows) > 0
}
