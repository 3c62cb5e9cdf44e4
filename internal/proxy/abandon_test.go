package proxy

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/resp"
)

// giveUp sends commands on a new connection, and hangs up after 100 ms.
func (r *rig) giveUp(commands ...string) {
	c := r.dial(r.addr)
	c.send(commands...)
	time.Sleep(100 * ms)
	c.Close()
}

// expectCount checks the key k once all copies have had their time.
func (r *rig) expectCount(want string) {
	r.t.Helper()
	time.Sleep(5 * time.Second)
	r.dial(r.addr).do("INCRBY k 0", want)
}

func TestClientThatRetriesIsChargedOnce(t *testing.T) {
	for name, fault := range map[string]func(r *rig, on bool){
		"the nodes hang": func(r *rig, on bool) { r.each(func(n *rigNode) { n.silent.Store(on) }) },
		"no node leads":  func(r *rig, on bool) { r.Down.Store(on) },
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			simulate(t, func(cfg *Config, _ *resp.Config) { cfg.Log = slog.New(slog.NewTextHandler(&log, nil)) }, func(t *testing.T, r *rig) {
				fault(r, true)
				for range 3 {
					r.giveUp("INCR k")
				}
				fault(r, false)
				r.dial(r.addr).do("INCR k", ":1")
				r.expectCount(":1")
				wantBetween(t, "clients that gave up", r.proxy.stats.gaveUp.Load(), 3, 3)
				wantBetween(t, "failed commands", r.proxy.stats.unsent.Load()+r.proxy.stats.inDoubt.Load(), 3, 3)
			})
			if text := log.String(); strings.Count(text, "waited_at_least=") != 1 || strings.Contains(text, "ERROR") {
				t.Errorf("want one warning and no error:\n%s", text)
			}
		})
	}
}

func TestClientGivesUpBehindUnreadCommands(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.loseAll()
		c := r.dial(r.addr)
		c.send("INCR k")
		time.Sleep(100 * ms)
		c.send("INCR k")
		c.closeWrite()
		r.fate.Store(nil)
		c.expect("-INDOUBT", "-BUSY", "EOF")
		wantBetween(t, "perhaps charged", r.proxy.stats.inDoubt.Load(), 1, 1)
		wantBetween(t, "not charged", r.proxy.stats.unsent.Load(), 1, 1)
		r.expectCount(":0")
	})
}

// The late call is answered, but by then its client has gone.
func TestCallsBehindALateOneAreAbandoned(t *testing.T) {
	for behind, count := range map[string]string{"INCR k,INCR k": ":2", "DEL k": ":0", "ZSCORE z m,PING,DEL k,QUIT": ":0"} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			c := r.dial(r.addr)
			c.do("INCR k", ":1")
			r.Disk.Lock()
			c.send("INCR k")
			time.Sleep(20 * ms)
			c.send(strings.Split(behind, ",")...)
			time.Sleep(80 * ms)
			c.Close()
			r.Disk.Unlock()
			r.expectCount(count)
			wantBetween(t, "clients that gave up", r.proxy.stats.gaveUp.Load(), 1, 1)
		})
	}
}

func TestGroupGoesOnWithoutMembersThatGaveUp(t *testing.T) {
	simulate(t, func(cfg *Config, _ *resp.Config) { cfg.MaxShared = 1 }, func(t *testing.T, r *rig) {
		r.Disk.Lock()
		var clients []*conn
		for range 4 * groupFrom {
			c := r.dial(r.addr)
			c.send("INCR k")
			clients = append(clients, c)
			synctest.Wait()
		}
		time.Sleep(100 * ms)
		for i := 0; i < len(clients); i += 2 {
			clients[i].Close()
		}
		r.Disk.Unlock()
		for i := 1; i < len(clients); i += 2 {
			clients[i].expect(":")
		}
		r.expectCount(":17") // the first was under way
	})
}

func TestClientThatClosesAtOnceIsServed(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.Down.Store(true)
		c := r.dial(r.addr)
		c.send("INCR k")
		c.closeWrite()
		time.Sleep(300 * ms)
		r.Down.Store(false)
		c.expect(":1")
		wantBetween(t, "clients that gave up", r.proxy.stats.gaveUp.Load(), 0, 0)
	})
}

func TestPartlyAnsweredPipelineIsFinished(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.LastEntry.Store(true)
		r.giveUp("INCR k", "HELLO 2", "INCR k")
		r.LastEntry.Store(false)
		r.Down.Store(false)
		r.expectCount(":2")
		wantBetween(t, "clients that gave up", r.proxy.stats.gaveUp.Load(), 1, 1)
	})
}

func TestClientWithRepliesOffIsNotAbandoned(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.send("CLIENT REPLY OFF")
		time.Sleep(ms)
		r.Down.Store(true)
		c.send("INCR k")
		time.Sleep(100 * ms)
		c.Close()
		r.Down.Store(false)
		r.expectCount(":1")
	})
}

func TestMirrorsSessionIsNotAbandoned(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.Down.Store(true)
		c := r.pipe()
		c.send("INCR k")
		time.Sleep(100 * ms)
		c.Close()
		r.Down.Store(false)
		r.expectCount(":1")
	})
}

func TestStoppingProxyServesAClientThatHasJustConnected(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("PING", "+PONG")
		go r.stop()
		time.Sleep(10 * ms)
		c.do("INCR k", ":1")
		c.expect("EOF")
	})
}

// A leader that wakes from a hang as a follower finds such a batch.
func TestNodeDoesNotForwardFromAClosedLink(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		var request []byte
		r.fate.Store(new(func(b []byte) fate {
			request = bytes.Clone(b)
			return requestLost
		}))
		r.giveUp("INCR k")
		time.Sleep(time.Second)
		r.fate.Store(nil)
		r.dial(r.addr).do("PING", "+PONG") // takes the slot, so that no later batch outdates the request
		for _, tc := range []struct {
			closed bool
			count  string
		}{{true, ":0"}, {false, ":1"}} {
			c := r.dial(r.nodes[1].direct)
			c.do("RL.LINK 4 0123456789abcdef  ", "*")
			c.Write(request)
			if tc.closed {
				c.Close()
			}
			r.expectCount(tc.count)
		}
	})
}

func TestCallBehindALoginIsAbandoned(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.Down.Store(true)
		r.giveUp("HELLO 2", "INCR k")
		r.Down.Store(false)
		r.expectCount(":0")
	})
}

func TestFollowUpIsNotAbandoned(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		for _, command := range []string{"EXPIRE k 1", "del k", "EXPIRE k 1,TTL k", "MULTI,DEL k,EXEC"} {
			r.dial(r.addr).do("INCR k", ":1")
			r.Down.Store(true)
			r.giveUp(strings.Split(command, ",")...)
			r.Down.Store(false)
			time.Sleep(time.Second)
			r.Advance(2 * time.Second)
			r.expectCount(":0")
		}
	})
}

// An idle proxy turns to the follower long before it gives up the silent leader.
func TestReturnedBatchGoesToTheSameNode(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.idle()
		r.nodes[0].silent.Store(true)
		r.LostReplies.Store(8) // the follower's own repeats outlast 10 ms
		copies := growth(&r.nodes[1].batches, func() { c.takes("INCR k", ":1", 0, 100*ms) })
		wantBetween(t, "copies", copies, 2, 2)
	})
}

func TestExecOfQueuedChargesIsAbandoned(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("MULTI", "+OK")
		c.do("INCR k", "+QUEUED")
		r.Down.Store(true)
		c.send("EXEC")
		time.Sleep(100 * ms)
		c.Close()
		r.Down.Store(false)
		r.expectCount(":0")
	})
}
