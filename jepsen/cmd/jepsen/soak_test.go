package main

import (
	"fmt"
	"strings"
	"testing"

	"limitd/jepsen/lab"
	"limitd/jepsen/run"
)

func TestTheModeNamesItsReason(t *testing.T) {
	if s := modeOf(nil); !strings.Contains(s, "network namespaces, because") {
		t.Error(s)
	}
	if s := modeOf(fmt.Errorf("%w: nft is not installed", lab.ErrUnable)); !strings.Contains(s, "proxies") || !strings.Contains(s, "nft is not installed") {
		t.Error(s)
	}
}

func TestAShortSoakRejectsOnSlowLinksInEveryKindOfCluster(t *testing.T) {
	kinds := map[string]bool{}
	for seed := range uint64(10) {
		o := soakOptions(seed + 1)
		p, err := run.Profile(o.Profile)
		if err != nil {
			t.Fatal(err)
		}
		if p.Slow && strings.Contains(p.Nemeses, "reject-leader") && strings.Contains(p.Nemeses, "slow-links") {
			kinds[fmt.Sprint(o.Nodes, o.TLS)] = true
		}
	}
	if len(kinds) != 4 {
		t.Errorf("want 3 and 5 nodes, with and without TLS; got %v", kinds)
	}
}
