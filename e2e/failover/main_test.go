//go:build e2e || race

package failover

import (
	"os"
	"testing"

	"limitd/e2e/framework"
)

func TestMain(m *testing.M) {
	if addrs := os.Getenv(leaseHolderEnv); addrs != "" {
		holdLeases(addrs)
		return
	}
	framework.Main(m)
}
