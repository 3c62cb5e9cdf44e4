package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestListenAndAdvertisedAddresses(t *testing.T) {
	node := func(id, resp, peer string) string {
		return fmt.Sprintf("[[node]]\nid=%q\nresp=%q\npeer=%q\n", id, resp, peer)
	}
	b := node("b", "0.0.0.0:1", "b.test:2")
	for _, c := range []struct{ file, flags, want string }{ // the listeners and members, or an error
		{"", "node=a", "127.0.0.1:6380 127.0.0.1:7380 [{a 127.0.0.1:6380 127.0.0.1:7380}]"},
		{"", "node=a advertise=a.test", "0.0.0.0:6380 0.0.0.0:7380 [{a a.test:6380 a.test:7380}]"},
		{"", "node=a advertise=fd00::1 listen=[::]:1", "[::]:1 0.0.0.0:7380 [{a [fd00::1]:1 [fd00::1]:7380}]"},
		{"", "node=a advertise=nat.test:9 listen=:1 peer-listen=10.0.0.1:2", ":1 10.0.0.1:2 [{a nat.test:9 10.0.0.1:2}]"},
		{"", "node=b peers=a.test,b.test:2", "0.0.0.0:6380 0.0.0.0:2 [{a  a.test:7380} {b b.test:6380 b.test:2}]"},
		{"", "advertise=10.0.0.2 peers=10.0.0.1,x=10.0.0.2", "[{10-0-0-1  10.0.0.1:7380} {x 10.0.0.2:6380 10.0.0.2:7380}]"},
		{"", "advertise=c.test peers=a.test", "[{a  a.test:7380} {c c.test:6380 c.test:7380}]"},
		{"", "node=c peers=a.test", "does not list this node (c)"},
		{"", "node=c advertise=10.0.0.1 peers=10.0.0.1", "write c=10.0.0.1:7380"},
		{"", "peers=a.east,a.west", "repeats an ID"},
		{"", "peers=a=https://a.test:2", "not HOST or HOST:PORT"},
		{"", "advertise=0.0.0.0", "--advertise: \"0.0.0.0\" is a wildcard"},
		{"", "peer-advertise=a.test:0", "not HOST or HOST:PORT"},
		{"", "advertise=a.test peer-insecure=false", "--cluster-secret-file"},
		{"", "peer-cert=f peer-key=f", "--peer-ca: is missing"},
		{"", "peer-allow-plaintext=true", "needs a cluster secret"},
		{b, "node=b peers=b.test", "conflicts with [[node]]"},
		{b, "node=b peer-listen=:2", "0.0.0.0:1 :2 [{b b.test:1 b.test:2}]"},
		{node("a", "0.0.0.0:1", "a.test:2") + b, "node=a", "[{a a.test:1 a.test:2} {b b.test:1 b.test:2}]"},
		{node("a", "a.test:1", "0.0.0.0:2") + b, "node=a", "[{a a.test:1 a.test:2} {b"},
		{node("a", "0.0.0.0:1", "b.test:3") + b, "node=a", "b.test:1 is already used"},
		{node("a", "0.0.0.0:1", "0.0.0.0:2") + b, "node=a", "cannot dial the wildcard"},
		{node("a", ":1", ":2") + node("b", ":3", ":4"), "node=a", "[{a :1 :2} {b :3 :4}]"},
	} {
		s := Source{Flags: map[string]string{"peer-insecure": "true"}, Getenv: func(name string) string {
			return map[string]string{"LIMITD_REQUIREPASS": "pw"}[name]
		}}
		for flag := range strings.FieldsSeq(c.flags) {
			name, value, _ := strings.Cut(flag, "=")
			s.Flags[name] = value
		}
		if s.Node = s.Flags["node"]; c.file != "" {
			s.File = filepath.Join(t.TempDir(), "f.toml")
			if err := os.WriteFile(s.File, []byte(c.file), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		r, err := s.Load()
		if got := fmt.Sprintln(r.Self.RESP, r.Self.Peer, r.Config.Members(), err); !strings.Contains(got, c.want) {
			t.Errorf("%s%s:\n got %swant %s", c.file, c.flags, got, c.want)
		}
	}
}
