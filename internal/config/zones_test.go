package config

import (
	"strings"
	"testing"
)

func TestZoneSettings(t *testing.T) {
	for _, c := range []struct{ zone, zones, peer, want string }{
		{"", "", "127.0.2.1", "zone ."},
		{"eu-west-1a", "", "localhost", "zone eu-west-1a."},
		{"", "a=127.0.1.0/24, b=127.0.3.0/24,b=127.0.2.0/24", "127.0.2.1", "zone b."},
		{"", "a=127.0.0.0/8,b=::1/128", "[::1]", "zone b."},
		{"", "a=127.0.1.0/24", "127.0.2.1", "--zones: the node's address 127.0.2.1 is in none"},
		{"", "a=127.0.0.0/8,b=127.0.2.0/24", "127.0.2.1", "overlaps"},
		{"", "a,b,c", "127.0.2.1", "is not ZONE=CIDR"},
		{"", "=127.0.0.0/8", "127.0.2.1", "not a zone's name"},
		{"", "a=127.0.0.0/8", "localhost", "use --zone instead"},
		{"", strings.Repeat("a=127.0.0.0/8,", 65), "127.0.2.1", "more than 64"},
		{"a", "a=127.0.0.0/8", "127.0.2.1", "conflicts with --zone"},
		{"$(ZONE)", "", "127.0.2.1", `--zone: "$(ZONE)" is not`},
	} {
		flags := map[string]string{"zone": c.zone, "zones": c.zones, "peer-listen": c.peer + ":7390"}
		r, err := Source{Flags: flags, Getenv: func(string) string { return "" }}.Load()
		zone, _ := r.Config.Peers.Zone(r.Self)
		got := "zone " + zone + "."
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%v: %s", flags, got)
		}
	}
}
