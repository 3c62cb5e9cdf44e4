//go:build shards

package shards

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// One proxy runs during the split, and one starts after it.
func TestTakenPortIsNotAdvertised(t *testing.T) {
	s := startSite(t)
	s.enable()
	for i := range int64(2) {
		p := proxy{port: framework.ReserveLocal(t, 2)}
		taken, err := net.Listen("tcp", p.addr(1))
		if err != nil {
			t.Fatal(err)
		}
		defer taken.Close()
		p.Process = s.launch("proxy", "--cluster", "--addr", s.shards[0].addr, "--listen", p.addr(0))
		p.AwaitLog("proxying")
		if i == 0 {
			s.split(s.shards[0])
		}
		if nodes, err := dial(t, p.addr(0), nil).ClusterNodes(t.Context()).Result(); err != nil || strings.Contains(nodes, p.addr(1)) {
			t.Fatal(nodes, err)
		}
		if n, err := p.clusterClient().Incr(t.Context(), tags[3]).Result(); n != i+1 {
			t.Error(n, err)
		}
	}
}

func TestCommandsTellTheShardsApart(t *testing.T) {
	s := startSite(t)
	s.enable()
	b := s.split(s.shards[0])
	b.Others(b.Leader())[0].Kill()
	for command, want := range map[string]string{"shard list": ` 3 +ok\n1 .* 2 +ok\n`, "keys user": "only shard 0 of 2"} {
		if out, _ := s.try(append(strings.Fields(command), "--addr", s.shards[0].addr)...); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: %s", command, out)
		}
	}
}
