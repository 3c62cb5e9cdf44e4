package config

import (
	"fmt"
	"strings"
	"testing"
)

// A reload passes the node's ID, so each case must give the same result with it.
func TestANodeNamedByIPKeepsItsIDOnANewAddress(t *testing.T) {
	for _, c := range []struct{ kept, flags, want string }{
		{"10-0-0-9", "advertise=10.0.0.2 peers=10.0.0.1,10.0.0.2",
			"10-0-0-9 0.0.0.0:7380 [{10-0-0-1  10.0.0.1:7380} {10-0-0-9 10.0.0.2:6380 10.0.0.2:7380}]"},
		{"10-0-0-9", "advertise=10.0.0.2 peers=10.0.0.1:7400,10.0.0.2:7400",
			"10-0-0-9 0.0.0.0:7400 [{10-0-0-1  10.0.0.1:7400} {10-0-0-9 10.0.0.2:6380 10.0.0.2:7400}]"},
		{"10-0-0-1", "advertise=10.0.0.2 peers=10.0.0.1:7400,10.0.0.2:7400", // two nodes exchanged addresses
			"10-0-0-1 0.0.0.0:7400 [{10-0-0-2  10.0.0.1:7400} {10-0-0-1 10.0.0.2:6380 10.0.0.2:7400}]"},
		{"10-0-0-9", "advertise=10.0.0.2 peer-listen=:7380 peers=10.0.0.2:7400", // a forwarded port
			"10-0-0-9 :7380 [{10-0-0-9 10.0.0.2:6380 10.0.0.2:7400}]"},
		{"n4", "advertise=10.0.0.2 peers=n4=10.0.0.2:7400",
			"n4 0.0.0.0:7400 [{n4 10.0.0.2:6380 10.0.0.2:7400}]"},
		{"fd00--9", "advertise=fd00::2 peers=[fd00::2]:7400",
			"fd00--9 0.0.0.0:7400 [{fd00--9 [fd00::2]:6380 [fd00::2]:7400}]"},
		{"10-0-0-9", "advertise=10.0.0.2 peers=10.0.0.1", // not listed
			"10-0-0-9 0.0.0.0:7380 [{10-0-0-1  10.0.0.1:7380} {10-0-0-9 10.0.0.2:6380 10.0.0.2:7380}]"},
	} {
		for _, node := range []string{"", c.kept} {
			if got := loadKept(c.kept, node, c.flags); got != c.want {
				t.Errorf("%s, --node %q:\n got %s\nwant %s", c.flags, node, got, c.want)
			}
		}
	}
}

func TestAKeptIDDoesNotTakeAnotherNodesEntry(t *testing.T) {
	for _, c := range []struct{ kept, node, flags, want string }{
		{"c", "c", "advertise=10.0.0.1 peers=10.0.0.1:7400", "c 0.0.0.0:7380 "}, // a second node on the machine
		{"10-0-0-1", "10-0-0-1", "advertise=192.0.2.1 peers=10.0.0.1:7400", "192.0.2.1:6380 10.0.0.1:7400}]"},
		{"10-0-0-9", "", "advertise=10.0.0.2 peers=b=10.0.0.2", "b 0.0.0.0:7380 "}, // the server refuses the directory
	} {
		if got := loadKept(c.kept, c.node, c.flags); !strings.Contains(got, c.want) {
			t.Errorf("%s:\n got %s\nwant %s", c.flags, got, c.want)
		}
	}
}

// loadKept returns the ID, peer listener and members of a node whose directory belongs to kept.
func loadKept(kept, node, flags string) string {
	s := Source{
		Node:   node,
		Flags:  map[string]string{"peer-insecure": "true"},
		Getenv: func(name string) string { return map[string]string{"LIMITD_REQUIREPASS": "pw"}[name] },
		KeptID: func(string) string { return kept },
	}
	for flag := range strings.FieldsSeq(flags) {
		name, value, _ := strings.Cut(flag, "=")
		s.Flags[name] = value
	}
	r, err := s.Load()
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%s %s %v", r.Self.ID, r.Self.Peer, r.Config.Members())
}
