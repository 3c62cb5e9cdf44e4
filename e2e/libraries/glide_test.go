//go:build libraries

package libraries

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
)

// The store loads its functions once, so they must outlive FLUSHALL and the leader.
func TestGlideStoreKeepsItsFunctions(t *testing.T) {
	node := nodeWithLibraries(t)
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	urls, shard := c.EnableHTTP(), map[*framework.Node]string{}
	for _, nd := range c.Nodes {
		shard[nd] = framework.Addr(framework.ReservePorts(t, 1)[0])
		nd.Args = append(nd.Args, "--redis-cluster-listen", shard[nd])
	}
	c.StartAll()
	follower := c.Others(c.Leader())[0]
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return follower.Client.FunctionFlush(t.Context()).Err() == nil })
	start := func(address, mode string) *framework.Driver {
		return framework.StartDriver(t, node, "node/glide.mjs", framework.PortOf(address), mode)
	}
	drivers := map[string]*framework.Driver{
		"follower": start(follower.Addr, "standalone"),
		"proxy":    start(pages.StartProxy(t, c), "standalone"),
		"cluster":  start(shard[follower], "cluster"),
	}
	run := func(steps string) {
		t.Helper()
		for route, d := range drivers {
			for step := range strings.SplitSeq(steps, ", ") {
				operation, want, _ := strings.Cut(step, "=")
				if got := d.Ask("glide", operation, route); got != want {
					t.Fatalf("%s, %s: got %s", route, step, got)
				}
			}
		}
	}
	run("peek=undefined, hit=allow 1, hit=allow 2, refund=1, peek=1, reset=true, reset=false, hit=allow 1")
	framework.AwaitHTTP(t, urls[c.Leader()]+"/metrics", 200, fmt.Sprintf(`limitd_script_runs_total{script="%x"}`, sha1.Sum([]byte("consume"))))

	follower.Client.Expect("OK", "FLUSHALL")
	run("hit=allow 1, hit=allow 2")

	c.Leader().Kill()
	for route, d := range drivers {
		framework.Eventually(t, time.Minute, "the count, by way of the "+route, func() bool { return d.Ask("glide", "peek", route) == "2" })
	}
	run("hit=allow 3, hit=deny 4")
}
