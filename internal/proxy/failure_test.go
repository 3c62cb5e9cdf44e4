package proxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
	"limitd/resp"
)

const setOpenPolicy = "*3\r\n$9\r\nRL.POLICY\r\n$3\r\nSET\r\n$69\r\n[policy.p]\non_error='open'\nrule=[{name='r',by='user',limits='1/1d'}]\n\r\n"

func TestSessionLeavesASilentNodeAndReturnsToTheLeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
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
	})
}

func TestCallWaitsForALeader(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("INCR k", ":1")
		r.atNextBatch(arrives, func() {
			r.Down.Store(true)
		})
		c.send("INCR k", "WATCH k")
		r.await("the outage is known", func(v *watch.View) bool { return v.InOutage() })
		r.Down.Store(false)
		c.expect(":2", "+OK")
	})
}

func TestWithoutAQuorumANodeAnswers(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.Write([]byte(setOpenPolicy))
		c.expect(":1")
		r.Down.Store(true)
		r.await("the outage is known", func(v *watch.View) bool { return v.InOutage() })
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
		r.await("the outage is over", func(v *watch.View) bool { return v.Leader != nil })
		c.do("WAIT 1 0", ":0") // the write in doubt has moved along with the session
		c.do("INCR k", ":1")
	})
}

func TestWithoutANodeTheProxyAnswersUntilOneReturns(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		sent, unsent, pipeline := r.dial(r.addr), r.dial(r.addr), r.dial(r.addr)
		r.fate.Store(new(func([]byte) fate {
			r.nodes[0].silent.Store(true)
			r.nodes[1].silent.Store(true)
			return arrives
		}))
		sent.send("INCR k", "INCR k")
		sent.expect("-INDOUBT no node has answered", "-INDOUBT")
		sent.do("INCR k", "-BUSY retry this command alone")
		r.await("both nodes are down", func(v *watch.View) bool { return v.InOutage() })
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
	})
}

func TestConnectionThatTheNodeHasClosedRaisesNoDoubt(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("PING", "+PONG")
		direct := r.dial(r.nodes[0].direct)
		for _, id := range direct.clientIDs("name=limitd-proxy") {
			direct.do("CLIENT KILL ID "+id, ":")
		}
		r.eventually("the relay has closed them", func() bool { return r.nodes[0].closed.Load() >= 2 })
		time.Sleep(timers.CheckAfter)
		c.do("CLIENT KILL ID 999", ":0") // a command that is never repeated
	})
}

func TestSubscriberIsRelayedUntilItsNodeFails(t *testing.T) {
	simulate(t, withUsers, func(t *testing.T, r *rig) {
		c, publisher := r.dial(r.addr), r.dial(r.addr)
		c.send("AUTH secret", "INCR k", "SUBSCRIBE news", "PING")
		c.expect("+OK", ":1", "* subscribe news :1", "* pong")
		publisher.send("AUTH secret", "PUBLISH news hello")
		c.expect("* message news hello")
		r.nodes[0].silent.Store(true)
		c.expect("EOF")
	})
}

func TestSessionFromBeforeTheUpgradeIsResentAfterIt(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		setLevel := func(level uint32) {
			for _, n := range r.nodes {
				n.level.Store(level)
			}
			want := level >= fsm.VersionBatches
			r.await("the level is known", func(v *watch.View) bool {
				return len(v.Led) == 2 && v.Led[0].Status.Numbered == want && v.Led[1].Status.Numbered == want
			})
		}
		setLevel(fsm.VersionBatches - 1)
		c := r.dial(r.addr)
		c.do("INCR k", ":1")
		r.lose(replyLost, "GET")
		c.do("GET k", "1")

		// The level rises between a copy that left no record and its resend.
		r.atNextBatch(replyLost, func() {
			setLevel(fsm.VersionBatches)
		})
		c.do("INCR k", "-INDOUBT")
		r.lose(replyLost, "INCR")
		c.do("INCR k", ":3")
	})
}

func TestOnlyNewSessionsAreRelayedToAnOlderNode(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.reconfigureFollower(resp.Config{}, resp.Sentinel) // this mode does not know RL.PROBE either
		begun := r.dial(r.addr)
		begun.do("INCR k", ":1")

		r.atNextBatch(requestLost, func() { r.Down.Store(true) })
		r.dial(r.addr).do("INCR k", "-INDOUBT") // the older node would not know it for a resend
		begun.do("INCR k", "-CLUSTERDOWN no leader is known")
		r.dial(r.addr).do("ROLE", "* sentinel")
	})
}

func TestStopAnswersWhatWasRead(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		idle, busy := r.dial(r.addr), r.dial(r.addr)
		idle.do("PING", "+PONG")
		stopped := make(chan struct{})
		r.atNextBatch(replyLost, func() {
			go func() { r.stop(); close(stopped) }()
			idle.expect("EOF")
		})
		busy.send("INCR k")
		busy.expect(":1", "EOF")
		<-stopped
	})
}

// rate-limit-redis loads its scripts once, and again only after NOSCRIPT.
func TestLibraryThatStartsInAnOutageGetsItsScriptsHash(t *testing.T) {
	const sha = "63143b6f8007b98c53ca2149822777b3566f9241"
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.dial(r.nodes[0].direct).do("SCRIPT LOAD return", sha) // an earlier instance of the application
		r.DownFor.Store(int64(time.Second))
		r.Down.Store(true)
		c.do("SCRIPT LOAD return", sha)
		c.do("SCRIPT LOAD invalid(", "-CLUSTERDOWN")
		c.do("EVALSHA "+sha+" 0", "-CLUSTERDOWN")
	})
}

func TestEachCommandOfALongPipelineGetsItsError(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.loseAll()
		c := r.dial(r.addr)
		c.send(slices.Repeat([]string{"INCR k"}, 5000)...)
		c.expect(slices.Repeat([]string{"-"}, 5000)...)
		c.expectClose()
		wantBetween(t, "copies", r.nodes[0].batches.Load()+r.nodes[1].batches.Load(), 40, 60)
	})
}

func TestKilledSessionRunsNoFurtherCommand(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.idle()
		c.send("CLIENT ID")
		r.dial(r.nodes[0].direct).do("CLIENT KILL ID "+c.reply()[1:], ":1")
		c.do("INCR k", "EOF")
		r.dial(r.addr).do("INCR k", ":1")
	})
}

func TestSubscribersDoNotEachDialANodeThatRefuses(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.nodes[0].refuses.Store(true)
		wantBetween(t, "dials", growth(&r.nodes[0].dials, func() {
			for range 10 {
				r.dial(r.addr).do("SUBSCRIBE news", "* subscribe")
			}
		}), 1, 2)
	})
}
