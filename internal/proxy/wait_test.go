package proxy

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
	"limitd/internal/testutil/testenv"
	"limitd/resp"
)

// awaitWaiters waits until that many calls wait for admission on the leader and on the follower.
func (r *rig) awaitWaiters(leader, follower int) {
	r.t.Helper()
	r.eventually("the waiting calls", func() bool { return r.Leader.Stats().Waiters == leader && r.Follower.Stats().Waiters == follower })
}

// loseWaiting gives its fate to the next batch that may wait. It returns that one and those that follow.
func (r *rig) loseWaiting(f fate) <-chan link.Request {
	copies := make(chan link.Request, 100)
	var done atomic.Bool
	r.fate.Store(new(func(request []byte) fate {
		command, _ := redcon.Parse(bytes.Clone(request))
		parts, err := link.ParseRun(nil, command.Args)
		if err != nil || parts[0].Mode != link.MayWait {
			return arrives
		}
		copies <- parts[0].Request
		if done.Swap(true) {
			return arrives
		}
		return f
	}))
	return copies
}

func TestWaitIsChargedOnce(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.loseWaiting(replyLost)
		c.do("RL.TAKE k 2/1d WAIT 1s", "* :1 :2 :1")
		c.do("RL.TAKE k 2/1d WAIT 1s", "* :1 :2 :0")
	})
}

func TestLateCopyOfADeniedWaitIsNotAdmitted(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, direct := r.dial(r.addr), r.dial(r.nodes[0].direct)
		c.do("RL.TAKE k 1/1d", "* :1")
		copies := r.loseWaiting(requestLost)
		c.do("RL.TAKE k 1/1d WAIT 20ms", "* :0")

		direct.do("DEL k", ":1")
		first := <-copies
		direct.Write(first.Append(nil))
		direct.expect("+WAITING", "* ")
		direct.do("EXISTS k", ":0")
	})
}

func TestWaitMovesWithEachFailure(t *testing.T) {
	simulate(t, func(cfg *Config, _ *resp.Config) { cfg.Timeout = 3 * time.Second }, func(t *testing.T, r *rig) {
		c, direct := r.dial(r.addr), r.dial(r.nodes[0].direct)
		c.do("RL.TAKE k 1/1d", "* :1")
		c.send("RL.TAKE k 1/1d WAIT 50s")
		r.awaitWaiters(1, 0)

		// The old leader still answers probes, and does not know that it is deposed.
		r.nodes[1].term.Store(2)
		r.nodes[1].role.Store("leader")
		r.awaitWaiters(0, 1)
		r.nodes[0].role.Store("follower")
		r.await("both nodes are up", func(v *watch.View) bool { return len(v.Led) == 2 })

		time.Sleep(r.proxy.cfg.Timeout) // the wait must not count
		r.nodes[1].server.Drain(patience)
		r.awaitWaiters(1, 0)
		direct.do("DEL k", ":1")
		c.expect("* :1")
	})
}

func TestMovedWaitGoesOnWithWhatIsLeft(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("RL.TAKE k 1/1d", "* :1")
		copies := r.loseWaiting(replyLost)
		c.do("RL.TAKE k 1/1d WAIT 300ms", "* :0")
		<-copies
		if waited := (<-copies).Waited; waited < 300*time.Millisecond {
			t.Errorf("the resend has waited for %v", waited)
		}

		direct := r.dial(r.nodes[0].direct)
		direct.Write((&link.Request{Number: 1, Waited: time.Hour, Commands: encode("RL.TAKE k 1/1d WAIT 5m")}).Append(nil))
		direct.expect("+WAITING", "* ")
	})
}

func TestLongWaitRenewsTheTimeout(t *testing.T) {
	spent := time.Now()
	d := delivery{deadline: spent}
	for range 2 * maxWaits {
		d.notCounting(time.Second, time.Minute)
	}
	if got := d.deadline.Sub(spent); got != maxWaits*time.Second {
		t.Errorf("short waits have postponed the deadline by %v", got)
	}
	d.notCounting(time.Hour, time.Minute)
	if d.deadline.Before(spent.Add(time.Minute)) || d.waited != time.Hour+2*maxWaits*time.Second {
		t.Errorf("after a long wait: %+v", d)
	}
}

func TestWaitEndsWithItsClient(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.send("RL.TAKE k 1/1d", "RL.TAKE k 1/1d WAIT 50s")
		c.expect("* :1")
		r.awaitWaiters(1, 0)
		c.send("PING")
		c.closeWrite()
		c.expect("* :0", "+PONG", "EOF")
	})
}

func TestCallSpendsItsWaitOnGettingAConnection(t *testing.T) {
	const timeout = 3 * time.Second
	simulate(t, func(cfg *Config, _ *resp.Config) { cfg.Timeout, cfg.MaxClients = timeout, 3 }, func(t *testing.T, r *rig) {
		taken := map[*watch.Conn]*watch.Node{}
		for _, p := range r.proxy.nodes.View().Led {
			for range r.proxy.cfg.MaxClients {
				up, err := p.Private.Get(r.deadline())
				testenv.Must(t, err)
				taken[up] = p.Node
			}
		}
		copies := r.loseWaiting(arrives)
		patient, hasty, leaver := r.dial(r.addr), r.dial(r.addr), r.dial(r.addr)
		leaver.send("RL.TAKE left 1/1d WAIT 50s")
		leaver.closeWrite()
		patient.send("RL.TAKE a 1/1d WAIT 50s")
		hasty.do("RL.TAKE b 1/1d WAIT 1s", "-CLUSTERDOWN")
		for up, n := range taken {
			n.Private.Put(up)
		}
		patient.expect("* :1")
		leaver.expect("-TRYAGAIN")
		patient.do("EXISTS left", ":0")
		if sent := <-copies; sent.Waited < time.Second {
			t.Errorf("the node was told to subtract %v from WAIT", sent.Waited)
		}
	})
}

func TestCallOfAClientThatHasLeftGoesToNoOtherNode(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.lose(requestLost, "PING")
		c.do("PING", "+PONG") // at the follower
		r.nodes[0].delay.Store(int64(150 * ms))
		c.send("RL.TAKE k 1/1d WAIT 50s")
		c.closeWrite()
		c.expect("-TRYAGAIN")
		r.dial(r.addr).do("EXISTS k", ":0")
	})
}

func TestSessionCanBeKilledWhileItsFirstCallAtANodeWaits(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, direct := r.dial(r.addr), r.dial(r.nodes[0].direct)
		r.lose(requestLost, "SETNAME")
		c.do("CLIENT SETNAME waiter", "+OK") // at the follower
		direct.do("RL.TAKE k 1/1d", "* :1")
		c.send("RL.TAKE k 1/1d WAIT 50s")
		time.Sleep(30 * time.Second)
		direct.do("CLIENT KILL ID "+strings.Join(direct.clientIDs("name=waiter"), ""), ":1")
		c.expectClose()
	})
}
