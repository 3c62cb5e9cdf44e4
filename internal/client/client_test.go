package client

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/testutil/nettest"
)

func TestConnectionErrors(t *testing.T) {
	for want, serve := range map[string]func(*net.TCPConn){
		"connection closed before a reply arrived": func(c *net.TCPConn) { c.CloseWrite() },
		"invalid reply":                 func(c *net.TCPConn) { io.WriteString(c, "HTTP/1.1 400 Bad Request\r\n\r\n") },
		"timed out waiting for a reply": nil,
	} {
		ln := nettest.Listen(t)
		timeout := time.Millisecond
		if serve != nil {
			timeout = Timeout
			go func() {
				if c, err := ln.Accept(); err == nil {
					defer c.Close()
					c.Read(make([]byte, 1))
					serve(c.(*net.TCPConn))
					io.Copy(io.Discard, c)
				}
			}()
		}
		addr := ln.Addr().String()
		_, err := Client{Addr: addr}.Call(t.Context(), timeout, "PING")
		if err == nil || !strings.HasPrefix(err.Error(), addr+": "+want) || errors.Is(err, ErrConnect) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// A node delays each refusal, so a second attempt would turn a wrong password into a timeout.
func TestAWrongPasswordIsSentOnce(t *testing.T) {
	const refusal = "WRONGPASS invalid username-password pair"
	var attempts atomic.Int64
	ln := nettest.Listen(t)
	go redcon.Serve(ln, func(c redcon.Conn, _ redcon.Command) {
		attempts.Add(1)
		c.WriteError(refusal)
	}, nil, nil)
	addr := ln.Addr().String()
	_, err := Client{Addr: addr, Password: "wrong"}.Call(t.Context(), Timeout, "PING")
	if reply, _ := ErrorReply(err); reply != refusal || err.Error() != addr+": "+refusal {
		t.Errorf("got %v, want %s", err, refusal)
	}
	if n := attempts.Load(); n != 1 {
		t.Errorf("the password was sent %d times", n)
	}
}

func TestARefusedLoginIsReportedWithSeveralAddresses(t *testing.T) {
	for command, refusal := range map[string]string{"auth": "WRONGPASS invalid password", "select": "ERR DB index is out of range"} {
		ln := nettest.Listen(t)
		go redcon.Serve(ln, func(c redcon.Conn, cmd redcon.Command) {
			switch strings.ToLower(string(cmd.Args[0])) {
			case "hello":
				c.WriteError("ERR unknown command")
			case command:
				c.WriteError(refusal)
			default:
				c.WriteString("OK")
			}
		}, nil, nil)
		url := "redis://:secret@" + ln.Addr().String() + "/3"
		_, err := Client{Addr: url + "," + url}.Call(t.Context(), Timeout, "PING")
		if reply, _ := ErrorReply(err); reply != refusal || strings.Contains(err.Error(), "invalid reply") {
			t.Errorf("a refused %s gives %v", command, err)
		}
	}
}
