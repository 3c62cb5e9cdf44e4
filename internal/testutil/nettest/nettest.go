// Package nettest has servers and faulty relays on loopback. It imports only the standard library,
// so that the tests of package client can use it.
package nettest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"testing"
)

// Listen listens on a free loopback port until the test ends.
func Listen(t testing.TB) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

// Serve handles each connection in a goroutine and then closes it, until ln is closed.
func Serve(ln net.Listener, handle func(net.Conn)) {
	for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
		go func() {
			defer conn.Close()
			handle(conn)
		}()
	}
}

// Start serves connections until the test ends, and returns the address.
func Start(t testing.TB, handle func(net.Conn)) string {
	ln := Listen(t)
	go Serve(ln, handle)
	return ln.Addr().String()
}

// Command encodes a command as Redis clients send it.
func Command(args ...string) []byte {
	b := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b
}

// Answer answers each command on conn with the RESP text that reply returns, until conn fails or sends nonsense.
func Answer(conn net.Conn, reply func(args []string) string) {
	defer conn.Close()
	in := bufio.NewReaderSize(conn, 64<<10) // takes a whole pipeline, which a net.Pipe needs
	for args, err := readCommand(in); err == nil; args, err = readCommand(in) {
		if _, err := io.WriteString(conn, reply(args)); err != nil {
			return
		}
	}
}

// StartRESP is Start with Answer.
func StartRESP(t testing.TB, reply func(conn net.Conn, args []string) string) string {
	return Start(t, func(conn net.Conn) { Answer(conn, func(args []string) string { return reply(conn, args) }) })
}

func readCommand(in *bufio.Reader) ([]string, error) {
	var count int
	if _, err := fmt.Fscanf(in, "*%d\n", &count); err != nil || count < 1 || count > 1<<10 {
		return nil, fmt.Errorf("a command of %d arguments: %v", count, err)
	}
	args := make([]string, count)
	for i := range args {
		var size int
		if _, err := fmt.Fscanf(in, "$%d\n", &size); err != nil || size < 0 || size > 1<<20 {
			return nil, fmt.Errorf("an argument of %d bytes: %v", size, err)
		}
		arg := make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(in, arg); err != nil {
			return nil, err
		}
		args[i] = string(arg[:size])
	}
	return args, nil
}
