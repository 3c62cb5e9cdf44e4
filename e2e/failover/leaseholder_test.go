//go:build e2e || race

package failover

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	goclient "limitd/client"
)

// leaseHolderEnv makes the test binary run holdLeases against these addresses.
const leaseHolderEnv = "E2E_LEASE_HOLDER"

const leaseQuota = 50_000

var leaseRequest = goclient.Request{Key: "k", Limit: fmt.Sprintf("log:%d/1d", leaseQuota), Lease: true}

// holdLeases prints # for each admission. It ends when it is denied or has made 8,000 calls.
func holdLeases(addrs string) {
	limits, err := goclient.New(goclient.Options{Addrs: strings.Split(addrs, ","), Timeout: 50 * time.Second})
	if err != nil {
		panic(err)
	}
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for range 1000 {
				d, err := limits.Take(context.Background(), leaseRequest)
				if err != nil {
					panic(err)
				}
				if !d.Allowed {
					return
				}
				fmt.Print("#")
				time.Sleep(200 * time.Microsecond)
			}
		})
	}
	callers.Wait()
	limits.Close()
	fmt.Printf("\n%+v\n", limits.LeaseStats())
}
