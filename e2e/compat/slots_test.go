//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/proxy/link"
)

// wantCountedOnce sends batch 1 of a slot, which increments a key of the same name. Every copy must get 1.
func wantCountedOnce(c framework.Client, name string, flags link.Flags) {
	c.T.Helper()
	incr := fmt.Sprintf("*2\r\n$4\r\nINCR\r\n$%d\r\n%s\r\n", len(name), name)
	c.Expect("[1 *:1\r\n]", "RL.BATCH", fmt.Sprintf("%16s", name), 1, int(flags), 0, incr)
	c.Expect("1", "GET "+name)
}

// Each build answers a resend from the slot that the other one stored.
func TestReleaseSlotsAnswerResends(t *testing.T) {
	forEachReleaseSince(t, slotsEntry, func(t *testing.T, rel release) {
		c := rel.start(t, 3, "")
		upgraded, old := c.Nodes[0], c.Nodes[2]
		c.MakeLeader(old)
		framework.Eventually(t, 20*time.Second, "the release's level", func() bool { return old.Client.WritesEntry() == rel.entry })
		wantCountedOnce(old.Client, "snapshot", 0)
		c.AwaitCaughtUp(upgraded)
		upgraded.Client.Backup()
		wantCountedOnce(old.Client, "log", 0)

		upgraded.Kill()
		c.StartAll()
		c.MakeLeader(upgraded)
		wantCountedOnce(upgraded.Client, "new", 0)
		for _, leader := range []*framework.Node{upgraded, old} {
			c.MakeLeader(leader)
			for _, name := range []string{"snapshot", "log", "new"} {
				wantCountedOnce(upgraded.Client, name, link.Again)
				wantCountedOnce(old.Client, name, link.Again)
			}
		}
		c.AwaitSameHash(c.Nodes...)
	})
}
