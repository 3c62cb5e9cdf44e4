// Package clitest has the addresses and scripted nodes for the tests of subcommands.
package clitest

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"limitd/internal/testutil/nettest"
	"limitd/proc/ports"
)

// NodeWithStatus starts a server that answers RL.CLUSTER STATUS with status, and returns its address.
// It answers connection commands itself, and passes the last argument of others to reply.
func NodeWithStatus(t *testing.T, status string, reply func(c net.Conn, last string)) string {
	return nettest.StartRESP(t, func(c net.Conn, args []string) string {
		switch name, last := strings.ToUpper(args[0]), args[len(args)-1]; {
		case name == "HELLO":
			return "*0\r\n"
		case name == "PING":
			return "+PONG\r\n"
		case name == "RL.CLUSTER" && last == "STATUS":
			return status + "\r\n"
		default:
			reply(c, last)
			return ""
		}
	})
}

// FreeAddress is a loopback address that nobody else gets until the test ends.
func FreeAddress(t testing.TB) string {
	t.Helper()
	r, err := ports.Reserve(ports.Loopback, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return fmt.Sprintf("127.0.0.1:%d", r.Port)
}
