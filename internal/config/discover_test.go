package config

import (
	"fmt"
	"net"
	"strings"
	"testing"
)

func TestChooseAddress(t *testing.T) {
	sources := func() []net.IP {
		return []net.IP{net.ParseIP("10.0.2.5"), net.ParseIP("10.0.2.5"), net.ParseIP("10.0.3.5")}
	}
	for ips, want := range map[string]string{
		"127.0.0.1 ::1 169.254.172.2 fe80::1 10.0.1.5": "10.0.1.5",
		"2001:db8::5 10.0.1.5":                         "10.0.1.5",
		"169.254.172.2 2001:db8::5":                    "2001:db8::5",
		"10.0.1.5 172.17.0.1":                          "",
		"172.17.0.1 10.0.2.5":                          "10.0.2.5",
		"10.0.3.5 10.0.2.5":                            "",
		"127.0.0.1":                                    "",
	} {
		var addrs []net.Addr
		for ip := range strings.FieldsSeq(ips) {
			addrs = append(addrs, &net.IPNet{IP: net.ParseIP(ip)})
		}
		if got, err := chooseAddress(addrs, sources); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: %q, %v", ips, got, err)
		}
	}
}

func TestDiscoverySettings(t *testing.T) {
	for _, c := range []struct{ flag, value, want string }{
		{"voters", "5", "[nodes.test:7390]"},
		{"discover", "a.test:1,b.test", "[a.test:1 b.test:7390]"},
		{"discover", "redis://a.test", "is not HOST"},
		{"stop-timeout", "8s", "from 10s to 1h"},
		{"voters", "2", "odd number"},
		{"voters", "-1", "odd number"},
		{"voters", "9", "odd number"},
		{"peers", "n=127.0.0.1:7390", "conflicts with --peers"},
	} {
		flags := map[string]string{"discover": "nodes.test", "peer-listen": "127.0.0.1:7390"}
		flags[c.flag] = c.value
		r, err := Source{Flags: flags, Getenv: func(string) string { return "" }}.Load()
		if got := fmt.Sprint(r.Config.Peers.DiscoverNames(r.Self), err); !strings.Contains(got, c.want) {
			t.Errorf("--%s %s: %s", c.flag, c.value, got)
		}
	}
}

func TestRevertKeepsTheOtherChanges(t *testing.T) {
	next := Default()
	next.Peers.Voters, next.RequirePass = 5, "new"
	if got := Revert(next, Default(), []string{"peers.voters", "node.resp"}); got.Peers.Voters != 0 || got.RequirePass != "new" {
		t.Errorf("%+v", got)
	}
}
