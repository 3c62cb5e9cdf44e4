package proxy

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"limitd/internal/proxy/watch"
	"limitd/internal/store/script"
)

// outages begin or end an outage.
var outages = map[string]func(r *rig, down bool){
	"no quorum": func(r *rig, down bool) { r.Down.Store(down) },
	"no node": func(r *rig, down bool) {
		r.nodes[0].silent.Store(down)
		r.nodes[1].silent.Store(down)
	},
}

func inEachOutage(t *testing.T, test func(r *rig, begin, end func())) {
	for name, set := range outages {
		t.Run(name, func(t *testing.T) {
			simulate(t, withUsers, func(t *testing.T, r *rig) {
				test(r, func() { set(r, true) }, func() {
					set(r, false)
					r.eventually("the outage is over", func() bool {
						c := r.dial(r.addr)
						defer c.Close()
						c.send("AUTH secret", "INCR probe")
						return c.reply() == "+OK" && c.reply()[0] == ':'
					})
				})
			})
		})
	}
}

func (r *rig) loggedIn(addr string) *conn {
	c := r.dial(addr)
	c.do("AUTH secret", "+OK")
	return c
}

func (c *conn) queueIncr() *conn {
	c.send("MULTI", "INCR k")
	c.expect("+OK", "+QUEUED")
	return c
}

// expectClose differs from expect("EOF") in that a timeout fails.
func (c *conn) expectClose() {
	c.t.Helper()
	if _, err := c.in.ReadByte(); err != io.EOF {
		c.t.Fatalf("got %v, want a closed connection", err)
	}
}

func TestOnlyALoneExecThatFailsClosesTheConnection(t *testing.T) {
	inEachOutage(t, func(r *rig, begin, end func()) {
		first, later, piped := r.loggedIn(r.addr).queueIncr(), r.loggedIn(r.addr).queueIncr(), r.loggedIn(r.addr)
		begin()
		first.do("EXEC", "-")
		first.expectClose()
		later.do("INCR k", "")
		later.do("EXEC", "-")
		later.expectClose()
		piped.send("MULTI", "INCR k", "EXEC")
		piped.expect("", "", "-")
		piped.do("INCR k", "-")
		end()
		r.loggedIn(r.addr).do("INCR k", ":1")
	})
}

func TestExecKeepsTheConnectionIfTheClientCannotHang(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr).queueIncr()
		r.atNextBatch(arrives, func() {
			r.Down.Store(true)
		})
		c.send("EXEC")
		r.await("the outage is known", func(v *watch.View) bool { return v.InOutage() })
		for hello, next := range map[string]string{"PING": "EOF", "HELLO 3": "+PONG", "CLIENT SETINFO LIB-NAME jedis": "+PONG"} {
			direct := r.dial(r.nodes[1].direct)
			direct.do(hello, "")
			direct.queueIncr().do("EXEC", "-")
			direct.do("PING", next)
		}
		r.Down.Store(false)
		c.expect("* :1")

		c.do("WATCH k", "+OK")
		c.do("INCR k", ":2")
		c.queueIncr().do("EXEC", "*-1")
		c.do("PING", "+PONG")
	})
}

func TestHashFromAnOutageWorksAfterIt(t *testing.T) {
	const source = "return(redis.call('incr','a'))"
	sha := script.SHA([]byte(source))
	large := source + "--" + strings.Repeat("x", 40<<10)
	inEachOutage(t, func(r *rig, begin, end func()) {
		c := r.loggedIn(r.addr)
		begin()
		c.send("INCR k", "SCRIPT LOAD "+source, "SCRIPT LOAD invalid(", "SCRIPT LOAD "+large)
		c.expect("-", sha, "-", script.SHA([]byte(large)))
		end()

		call := "EVALSHA " + strings.ToUpper(sha) + " 0"
		c = r.dial(r.addr)
		c.send(call, "AUTH app pw", call)
		c.expect("-NOAUTH", "+OK", "-NOPERM")
		direct := r.loggedIn(r.nodes[0].direct)
		direct.do("SCRIPT EXISTS "+sha, "* :0")

		c = r.loggedIn(r.addr)
		r.lose(replyLost, "EXEC")
		c.send("MULTI", call, "EXEC")
		c.expect("+OK", "+QUEUED", "* :1")
		calls := []string{call, "EVALSHA " + script.SHA([]byte(large)) + " 0"}
		c.send(slices.Repeat(calls, 200)...)
		for i := range 400 {
			c.expect(fmt.Sprint(":", i+2))
		}
		r.eventually("the proxy has loaded both", func() bool {
			c.send(calls...)
			c.expect(":", ":")
			return r.proxy.scripts.count.Load() == 0
		})
		direct.do(call, ":")
	})
}

func TestErrorsLetIORedisFinishItsHandshake(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		outages["no node"](r, true)
		c := r.dial(r.addr)
		for command, want := range map[string]string{"AUTH x": "no password is set", "HELLO 3": "no password is set", "INFO": "NOPERM"} {
			c.send(command)
			if got := c.reply(); got[0] != '-' || !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want an error with %q", command, got, want)
			}
		}
	})
}

func TestKeptScriptsAreBounded(t *testing.T) {
	var k keptScripts
	if _, ok := k.keep([]byte(strings.Repeat(" ", script.MaxSource+1))); ok {
		t.Error("it keeps a script that is too long")
	}
	for i := range maxKeptScripts + 1 {
		if _, ok := k.keep(fmt.Append(nil, "return ", i)); ok != (i < maxKeptScripts) {
			t.Fatalf("script %d: kept is %v", i, ok)
		}
	}
	if _, ok := k.keep([]byte("return 0")); !ok {
		t.Error("it has lost the first script")
	}
}
