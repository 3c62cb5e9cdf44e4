package proxy

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/client"
	"limitd/internal/proxy/pool"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
	"limitd/resp"
)

const setOpenPolicy = "*3\r\n$9\r\nRL.POLICY\r\n$3\r\nSET\r\n$69\r\n[policy.p]\non_error='open'\nrule=[{name='r',by='user',limits='1/1d'}]\n\r\n"

func shortTimeout(cfg *Config, _ *resp.Config) { cfg.Timeout = 1500 * time.Millisecond }

func TestSessionLeavesASilentNodeAndReturnsToTheLeader(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, nil)
	c := r.dial(r.addr)
	c.do("INCR k", ":1")
	r.nodes[0].silent.Store(true)
	c.do("INCR k", ":2")
	r.nodes[0].silent.Store(false)
	r.eventually("the leader gets the batches", func() bool {
		before := r.nodes[0].batches.Load()
		c.do("PING", "+PONG")
		return r.nodes[0].batches.Load() > before
	})
}

func TestCallWaitsForALeader(t *testing.T) {
	r := newRig(t, nil)
	c := r.dial(r.addr)
	c.do("INCR k", ":1")
	r.fate.Store(new(func([]byte) fate {
		r.fate.Store(nil)
		r.Down.Store(true)
		return arrives
	}))
	c.send("INCR k", "WATCH k")
	r.await("the outage is known", func(v *view) bool { return len(v.led) == 0 })
	r.Down.Store(false)
	c.expect(":2", "+OK")
}

func TestWithoutAQuorumANodeAnswers(t *testing.T) {
	t.Parallel()
	r := newRig(t, shortTimeout)
	c := r.dial(r.addr)
	c.Write([]byte(setOpenPolicy))
	c.expect(":1")
	r.Down.Store(true)
	r.await("the outage is known", func(v *view) bool { return len(v.led) == 0 })
	c.do("INCR k", "-CLUSTERDOWN")
	c.send("RL.CHECK p user=a")
	if got := c.reply(); !strings.HasPrefix(got, "* :1") || !strings.Contains(got, "degraded") {
		t.Errorf("on_error was not applied: %s", got)
	}
	c.send("INCR k", "TIME") // two batches, of which a client must not repeat both
	c.expect("-BUSY retry this command alone", "* ")
	r.lose(replyLost, "INCR")
	c.do("INCR k", "-INDOUBT")

	if n := r.proxy.stats.timeouts.Load(); n != 5 {
		t.Errorf("%d batches count as timeouts", n)
	}
	r.Down.Store(false)
	r.await("the outage is over", func(v *view) bool { return v.leader != nil })
	c.do("WAIT 1 0", ":0") // the write in doubt has moved along with the session
	c.do("INCR k", ":1")
}

func TestWithoutANodeTheProxyAnswersUntilOneReturns(t *testing.T) {
	t.Parallel()
	r := newSilenceRig(t, shortTimeout)
	sent, unsent, pipeline := r.dial(r.addr), r.dial(r.addr), r.dial(r.addr)
	r.fate.Store(new(func([]byte) fate {
		r.nodes[0].silent.Store(true)
		r.nodes[1].silent.Store(true)
		return arrives
	}))
	sent.send("INCR k", "INCR k")
	sent.expect("-INDOUBT no node has answered", "-INDOUBT")
	r.await("both nodes are down", func(v *view) bool { return len(v.led) == 0 })
	unsent.do("MULTI", "-CLUSTERDOWN no node has answered")
	unsent.do("INCR k", "-CLUSTERDOWN no node has answered")
	pipeline.Write(append(encode("INCR k"), "*1\r\n"...))
	pipeline.expect("-BUSY retry this command alone")
	pipeline.Write([]byte("$4\r\nquit\r\n"))
	pipeline.expect("-BUSY", "EOF")

	for path, want := range map[string]string{
		"/healthz": "ok", "/readyz": "no node", "/metrics": `limitd_proxy_failed_commands_total{charged="perhaps"} 2`,
	} {
		w := httptest.NewRecorder()
		Handler(NewRegistry(r.proxy.Metrics()), r.proxy.Ready).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		if !strings.Contains(w.Body.String(), want) || (w.Code == http.StatusOK) == (path == "/readyz") {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}

	r.fate.Store(nil)
	r.nodes[0].silent.Store(false)
	for _, c := range []*conn{sent, unsent} { // no command may run without those that have failed
		if _, err := c.Read(make([]byte, 1)); err != io.EOF {
			t.Errorf("after the outage, a failed session reads %v", err)
		}
	}
	r.dial(r.addr).do("INCR k", ":1")
}

func TestConnectionThatTheNodeHasClosedRaisesNoDoubt(t *testing.T) {
	r := newRig(t, nil)
	c := r.dial(r.addr)
	c.do("PING", "+PONG")
	r.awaitWarm()
	direct := r.dial(r.nodes[0].direct)
	for _, id := range direct.clientIDs("name=limitd-proxy") {
		direct.do("CLIENT KILL ID "+id, ":")
	}
	r.eventually("the relay has closed them", func() bool { return r.nodes[0].closed.Load() >= 2 })
	time.Sleep(pool.CheckAfter)
	c.do("CLIENT KILL ID 999", ":0") // a command that is never repeated
}

func TestSubscriberIsRelayedUntilItsNodeFails(t *testing.T) {
	r := newSilenceRig(t, withUsers)
	c, publisher := r.dial(r.addr), r.dial(r.addr)
	c.send("AUTH secret", "INCR k", "SUBSCRIBE news", "PING")
	c.expect("+OK", ":1", "* subscribe news :1", "* pong")
	publisher.send("AUTH secret", "PUBLISH news hello")
	c.expect("* message news hello")
	r.nodes[0].silent.Store(true)
	c.expect("EOF")
}

func TestSessionFromBeforeTheUpgradeIsResentAfterIt(t *testing.T) {
	r := newRig(t, nil)
	setLevel := func(level uint32) {
		for _, n := range r.nodes {
			n.level.Store(level)
		}
		want := level >= fsm.VersionBatches
		r.await("the level is known", func(v *view) bool { return len(v.led) == 2 && v.led[0].numbered == want && v.led[1].numbered == want })
	}
	setLevel(fsm.VersionBatches - 1)
	c := r.dial(r.addr)
	c.do("INCR k", ":1")
	r.lose(replyLost, "GET")
	c.do("GET k", "1")

	// The level rises between a copy that left no record and its resend.
	r.fate.Store(new(func([]byte) fate {
		r.fate.Store(nil)
		setLevel(fsm.VersionBatches)
		return replyLost
	}))
	c.do("INCR k", "-INDOUBT")
	r.lose(replyLost, "INCR")
	c.do("INCR k", ":3")
}

func TestOnlyNewSessionsAreRelayedToAnOlderNode(t *testing.T) {
	t.Parallel()
	r := newRig(t, shortTimeout)
	r.reconfigureFollower(resp.Config{}, resp.Sentinel) // this mode does not know RL.PROBE either
	begun := r.dial(r.addr)
	begun.do("INCR k", ":1")

	r.Down.Store(true)
	r.await("the outage is known", func(v *view) bool { return len(v.led) == 0 })
	begun.do("INCR k", "-CLUSTERDOWN no leader is known")
	r.dial(r.addr).do("ROLE", "* sentinel")
}

func TestNamesAreResolvedAgain(t *testing.T) {
	t.Parallel()
	testenv.Linux(t, "the address 127.0.0.2")
	r := newSilenceRig(t, nil)
	_, port, _ := net.SplitHostPort(r.nodes[0].addr)
	var answer atomic.Pointer[[]string]
	var lookups atomic.Int64
	cfg := r.proxy.cfg
	cfg.Targets = func() ([]client.Target, error) { return []client.Target{{Host: "limitd.test:" + port}}, nil }
	cfg.Lookup = func(context.Context, string) ([]string, error) {
		lookups.Add(1)
		if ips := answer.Load(); ips != nil {
			return *ips, nil
		}
		return nil, errors.New("no such host")
	}
	targets, _ := cfg.Targets()
	cfg.Watchful = true
	ns := newNodes(&cfg, targets, new(seats))
	go ns.run(t.Context())
	failed := func() bool { return ns.view().err != nil && ns.view().err.Error() == "no such host" }
	r.eventually("the lookup fails", failed)

	answer.Store(&[]string{"127.0.0.1", "127.0.0.2"}) // nothing listens at the second
	r.eventually("the node is found", func() bool { return ns.view().leader != nil })

	answer.Store(nil)
	awaitLookups := func() {
		goal := lookups.Load() + 2 // the first has taken effect when the second begins
		r.eventually("the name is resolved again", func() bool { return lookups.Load() >= goal })
	}
	wantKnown := func(when string) {
		ns.mu.Lock()
		defer ns.mu.Unlock()
		if len(ns.addresses) != 2 {
			t.Fatalf("%s, the proxy knows %v", when, ns.addresses)
		}
	}
	awaitLookups()
	wantKnown("without the name")
	r.eventually("the node is still used", func() bool { return ns.view().leader != nil })

	answer.Store(&[]string{"127.0.0.2"})
	r.nodes[0].silent.Store(true)
	r.eventually("the node is down", func() bool { return ns.view().leader == nil })
	awaitLookups()
	r.nodes[0].silent.Store(false)
	wantKnown("after a pause of a node that has left DNS")
	r.eventually("the node is used again", func() bool { return ns.view().leader != nil })

	answer.Store(&[]string{"127.0.0.1"})
	r.eventually("the dead address is forgotten", func() bool { return ns.view().err == nil })
}

func TestNodeThatRefusesNewConnectionsIsReportedAndStillUsed(t *testing.T) {
	r := newRig(t, nil)
	cfg := r.proxy.cfg
	cfg.Targets = func() ([]client.Target, error) { return []client.Target{{Host: r.nodes[1].addr}}, nil }
	cfg.Watchful = true
	ns := newNodes(&cfg, nil, new(seats))
	ns.redialEvery = 0
	go ns.run(t.Context())
	accepts := func(want bool) func() bool {
		return func() bool { led := ns.view().led; return len(led) == 1 && led[0].refuses != want }
	}
	r.eventually("the node is found", accepts(true))
	closed := nettest.Listen(t)
	closed.Close()
	r.nodes[1].behind.Store(closed.Addr().String())
	r.eventually("the refusal is known", accepts(false))
	r.nodes[1].behind.Store(r.nodes[1].direct)
	r.eventually("the node accepts again", accepts(true))
}

func TestStopAnswersWhatWasRead(t *testing.T) {
	r := newRig(t, nil)
	idle, busy := r.dial(r.addr), r.dial(r.addr)
	idle.do("PING", "+PONG")
	stopped := make(chan struct{})
	r.fate.Store(new(func([]byte) fate {
		r.fate.Store(nil)
		go func() { r.stop(); close(stopped) }()
		idle.expect("EOF")
		return replyLost
	}))
	busy.send("INCR k")
	busy.expect(":1", "EOF")
	<-stopped
}

// rate-limit-redis loads its scripts once, and again only after NOSCRIPT.
func TestLibraryThatStartsInAnOutageGetsItsScriptsHash(t *testing.T) {
	t.Parallel()
	const sha = "63143b6f8007b98c53ca2149822777b3566f9241"
	r := newRig(t, shortTimeout)
	c := r.dial(r.addr)
	r.dial(r.nodes[0].direct).do("SCRIPT LOAD return", sha) // an earlier instance of the application
	r.DownFor.Store(int64(time.Second))
	r.Down.Store(true)
	c.do("SCRIPT LOAD return", sha)
	c.do("SCRIPT LOAD invalid(", "-CLUSTERDOWN")
	c.do("EVALSHA "+sha+" 0", "-CLUSTERDOWN")
}
