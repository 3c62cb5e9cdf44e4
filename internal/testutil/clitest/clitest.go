// Package clitest has the addresses and scripted nodes for the tests of subcommands.
package clitest

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/tidwall/redcon"

	"limitd/proc/ports"
)

// NodeWithStatus starts a server that answers RL.CLUSTER STATUS with status, and returns its address.
// It answers connection commands itself, and passes the last argument of others to reply.
func NodeWithStatus(t *testing.T, status string, reply func(c net.Conn, last string)) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			for r := redcon.NewReader(c); ; {
				cmd, err := r.ReadCommand()
				if err != nil {
					break
				}
				switch name, last := strings.ToUpper(string(cmd.Args[0])), string(cmd.Args[len(cmd.Args)-1]); {
				case name == "HELLO":
					io.WriteString(c, "*0\r\n")
				case name == "PING":
					io.WriteString(c, "+PONG\r\n")
				case name == "RL.CLUSTER" && last == "STATUS":
					io.WriteString(c, status+"\r\n")
				default:
					reply(c, last)
				}
			}
			c.Close()
		}
	}()
	return ln.Addr().String()
}

// FreeAddress is a loopback address that nobody else gets until the test ends.
func FreeAddress(t *testing.T) string {
	t.Helper()
	r, err := ports.Reserve(ports.Loopback, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return fmt.Sprintf("127.0.0.1:%d", r.Port)
}
