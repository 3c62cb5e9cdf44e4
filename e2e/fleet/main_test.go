//go:build fleet

package fleet

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"limitd/e2e/framework"
)

var (
	from      = flag.String("from", "7a2178a", "commit that the nodes run before the upgrade, by default the last release; empty for this build")
	clients   = flag.Int("clients", 10_000, "clients of all proxies together")
	proxies   = flag.Int("proxies", 20, "proxies")
	rate      = flag.Int("rate", 2000, "calls a second of all clients together")
	sidecars  = flag.Int("sidecars", min(2000, 500*runtime.NumCPU()), "proxies that each have one client, which calls every four seconds")
	returning = flag.Int("returning", min(2, 1+runtime.NumCPU()/8), "nodes that return from the outage of TestSidecars, 1 or 2")
	paced     = flag.Int("paced", 500, "such proxies in TestSidecarsAtTheChartsPace")
	settle    = flag.Duration("settle", 6*time.Second, "time under load after each fault, and of each stream")
	direct    = flag.Int("direct", 4000, "TLS clients that reconnect to the leader at once")
	requests  = flag.Int("requests", 3000, "requests that each have their own connection")
	waiters   = flag.Int("waiters", 900, "calls that wait at one proxy while the leader is killed")
	streaming = flag.Int("streaming", 40, "clients that send without waiting for replies")
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == hostCommand {
		fmt.Println(hostProxies(os.Args[2], os.Args[3], os.Args[4:]))
		os.Exit(1)
	}
	framework.Main(m)
}
