package framework

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
)

// The newest entry versions that this build and the build with the tag nextformat can read.
const (
	ThisEntry = 8
	NextEntry = ThisEntry + 1
)

// BuildCommit extracts a commit from Git history into the new directory src, and builds its limitd as bin.
func BuildCommit(commit, src, bin string) error {
	if err := os.Mkdir(src, 0o700); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"git", "-C", "../..", "archive", "-o", src + ".tar", commit},
		{"tar", "-xf", src + ".tar", "-C", src},
		// With -trimpath, the build cache serves any directory, and .ci/run has compiled the dependencies.
		{"go", "build", "-C", src, "-buildvcs=false", "-trimpath", "-ldflags=-s", "-o", bin, "./cmd/limitd"},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w\n%s", args, err, out)
		}
	}
	return nil
}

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
