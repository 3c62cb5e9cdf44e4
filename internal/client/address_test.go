package client

import (
	"net"
	"strings"
	"testing"

	"github.com/tidwall/redcon"

	"limitd/proc"
)

func TestAHostWithoutAPortGetsTheDefault(t *testing.T) {
	for text, want := range map[string]string{
		"localhost": "localhost:6380", "10.0.0.1, b:7": "10.0.0.1:6380 b:7", "::1": "[::1]:6380", "[::1]": "[::1]:6380",
		"[::1]:7": "[::1]:7", "redis://a": "a:6380", "6381": "6381",
	} {
		if hosts, err := Hosts(text); err != nil || strings.Join(hosts, " ") != want {
			t.Errorf("%q: %q, %v; want %q", text, hosts, err, want)
		}
	}
}

func TestDefaultsReachTheLastLocalNode(t *testing.T) {
	standard := defaultAddrs
	defer func() { defaultAddrs = standard }()
	t.Setenv(EnvAddr, "")
	addrs, err := proc.FreeAddrs(4)
	if err != nil {
		t.Fatal(err)
	}
	defaultAddrs = strings.NewReplacer(
		"127.0.0.1:6380", addrs[0], "127.0.0.1:6381", addrs[1], "127.0.0.1:6382", addrs[2], "127.0.0.1:6383", addrs[3]).Replace(standard)
	if defaultAddrs != strings.Join(addrs, ",") {
		t.Fatalf("the defaults are %s, want ports 6380 to 6383", standard)
	}
	ln, err := net.Listen("tcp", addrs[3])
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go redcon.Serve(ln, func(c redcon.Conn, cmd redcon.Command) {
		if string(cmd.Args[0]) == "PING" {
			c.WriteString("PONG")
		} else {
			c.WriteError("ERR unknown command")
		}
	}, nil, nil)
	if reply, err := (Client{}).Call(t.Context(), Timeout, "PING"); reply != "PONG" {
		t.Errorf("%v, %v", reply, err)
	}
}
