//go:build e2e || race

package manual

import (
	"context"
	"time"

	"limitd/e2e/framework"
)

// flush has the cluster forget everything.
func flush(c *framework.Cluster, nd *framework.Node) {
	c.T.Helper()
	framework.Eventually(c.T, 20*time.Second, "FLUSHALL", func() bool { return nd.Client.FlushAll(context.Background()).Err() == nil })
}
