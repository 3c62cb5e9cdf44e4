//go:build e2e

package frontend

import (
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
)

func TestLocalProxy(t *testing.T) {
	t.Parallel()
	proxy, dir := framework.ReserveLocal(t, 2), t.TempDir()
	taken, err := net.Listen("tcp", framework.Addr(proxy))
	if err != nil {
		t.Fatal(err)
	}
	p := framework.StartLocal(t, dir, proxy+1, 1, "--proxy")
	if !strings.Contains(p.Out.String(), "Running without the proxy") {
		t.Error("the taken port is not reported")
	}
	framework.WantReply(t, framework.Dial(t, framework.Addr(proxy+1)), "1", "INCR", "n")
	taken.Close()
	p.Cmd.Process.Signal(syscall.SIGTERM)
	p.Wait(time.Minute)
	framework.StartLocal(t, dir, proxy+1, 1, "--proxy")
	framework.WantReply(t, framework.Dial(t, framework.Addr(proxy)), "2", "INCR", "n")
}

func TestLocalShardsKeepTheirCounts(t *testing.T) {
	t.Parallel()
	proxy, dir := framework.ReserveLocal(t, 32), t.TempDir()
	for run, shards := range []int{2, 3} {
		p := framework.StartLocal(t, dir, proxy+1, 1, "--shards", strconv.Itoa(shards))
		c := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{framework.Addr(proxy)}})
		for _, key := range []string{"a", "b", "c"} {
			if n, err := c.Incr(t.Context(), key).Result(); int(n) != run+1 {
				t.Errorf("%s: %d, %v", key, n, err)
			}
		}
		if got := c.ClusterShards(t.Context()); len(got.Val()) != shards {
			t.Error(got)
		}
		c.Close()
		p.Cmd.Process.Signal(syscall.SIGTERM)
		p.Wait(time.Minute)
	}
}
