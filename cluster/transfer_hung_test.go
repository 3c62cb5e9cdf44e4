package cluster

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
	"limitd/fsm"
)

// noWatchdog lets a test skip minutes of running time.
func noWatchdog(cfg *Config) { cfg.DiskStall = 1000 * time.Hour }

func anyRequest([]byte) bool { return true }

// timeoutNow recognizes the type byte of that request in Raft's transport.
func timeoutNow(b []byte) bool { return b[0] == 3 }

// hang holds up all that is sent to a node, from the first request that matches until the
// test ends. The result reports whether that has begun.
func (c *patientCluster) hang(tn *testNode, from func(request []byte) bool) (hung func() bool) {
	var begun atomic.Bool
	over := c.t.Context().Done()
	hold := func(to string, b []byte) {
		if to == tn.self().Peer && (begun.Load() || from(b)) {
			begun.Store(true)
			<-over
		}
	}
	c.beforeWrite.Store(&hold)
	return begun.Load
}

// expire lets the timeouts of a transfer pass until it ends.
func expire(t *testing.T, l *testNode, done <-chan error) error {
	t.Helper()
	eventually(t, "the transfer to end", func() bool {
		l.runFor(time.Second)
		return len(done) > 0
	})
	return <-done
}

func wantLeading(t *testing.T, l *testNode) {
	t.Helper()
	if _, o := tryPut(l, "after"); o != fsm.Applied || l.fatalReason() != nil {
		t.Errorf("a write on the leader is %s; fatal error: %v", o, l.fatalReason())
	}
}

func TestTransferToAHungVoterPausesNothing(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, l := startPatientCluster(t, 3, noWatchdog)
		to := c.others(l)[0]
		eventually(t, "a successor", func() bool { _, err := l.transfers.Successor(to.cfg.ID); return err == nil })
		c.hang(to, anyRequest)
		done := make(chan error, 1)
		go func() { done <- l.Transfer(to.cfg.ID) }()
		wantLeading(t, l)
		if err := expire(t, l, done); err == nil || !strings.Contains(err.Error(), to.cfg.ID+" does not answer") {
			t.Errorf("transfer: %v", err)
		}
		if l.transfers.Rest() > 0 {
			t.Error("writes were paused for it")
		}
		wantLeading(t, l)
	})
}

func TestWritesResumeWhenTheSuccessorHangsDuringATransfer(t *testing.T) {
	t.Parallel()
	for _, moment := range []string{"catching up", "at the order"} {
		runVirtual(t, moment, func(t *testing.T) {
			c, l := startPatientCluster(t, 3, noWatchdog)
			to := c.others(l)[0]
			eventually(t, "a successor", func() bool { _, err := l.transfers.Successor(to.cfg.ID); return err == nil })
			turn, err := l.Begin()
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			go func() { done <- l.transfers.HandOver(to.cfg.ID) }()
			eventually(t, "writes to pause", l.lead.Transferring)
			from := timeoutNow
			if moment == "catching up" {
				from = anyRequest
			}
			hung := c.hang(to, from)
			if _, o := l.Commit(putEntry(turn, "in flight")); o != fsm.Applied {
				t.Fatalf("the batch in flight is %s", o)
			}
			eventually(t, "the successor to hang", hung)
			if err := expire(t, l, done); !errors.Is(err, ErrNotNow) {
				t.Errorf("transfer: %v", err)
			}
			wantLeading(t, l)
		})
	}
}

// The voter that hangs is the first choice by the order of the members, and by its disk.
func TestLeadershipGoesToAVoterThatRuns(t *testing.T) {
	t.Parallel()
	for reason, begin := range map[string]func(c *patientCluster, l, hung *testNode){
		"shutdown": func(_ *patientCluster, l, _ *testNode) { go l.Transfer("") },
		"removal":  func(_ *patientCluster, l, _ *testNode) { go l.Change(Change{Op: ChangeLeave, Force: true}) },
		"low disk": func(c *patientCluster, l, hung *testNode) {
			for range 3 { // a heartbeat timeout in all, in steps that do not look like a pause
				c.clock.boot.Add(int64(l.Node.cfg.Heartbeat * 2 / 5))
				moved := c.clock.Boot()
				for _, tn := range c.nodes {
					eventually(c.t, "a step of its watchdog", func() bool { return !tn.awake.PausedWithin(moved+int64(l.Node.cfg.Heartbeat/4), 0) })
				}
			}
			eventually(c.t, "a transfer", func() bool {
				l.peers.NotePolled(peerview.Status{RaftID: hung.replica.RaftID, DiskFree: 1 << 60})
				l.health.diskLow.Store(true)
				l.health.leadElsewhere()
				return !l.replica.Leads()
			})
		},
		"stalled or failed write": func(c *patientCluster, l, _ *testNode) {
			time.Sleep(4 * commitTimeout) // the voters that run acknowledge another request
			l.transfers.PassBeforeHalt()
		},
	} {
		runVirtual(t, reason, func(t *testing.T) {
			c, l := startPatientCluster(t, 5, noWatchdog)
			hung := c.others(l)[0]
			eventually(t, "a successor", func() bool { _, err := l.transfers.Successor(hung.cfg.ID); return err == nil })
			c.hang(hung, anyRequest)
			begin(c, l, hung)
			c.leader(l, hung)
			if err := l.fatalReason(); err != nil {
				t.Error(err)
			}
		})
	}
}

// The leader knows nothing of this order, as after a restart. It has the form that earlier
// releases send, so the successor cannot tell that it is late.
func TestDelayedOrderAllowsNoStaleRead(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, old := startPatientCluster(t, 3)
		next := c.others(old)[0]
		c.clock.stop()
		eventually(t, "the exclusive lease", func() bool { return old.ConfirmLeader(0) })
		eventually(t, "equal logs", func() bool { return next.Status().LogLast == old.Status().LogLast })
		c.sever(old)
		req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(old.replica.RaftID)}}
		if err := old.replica.Transport.TimeoutNow(next.replica.ServerID(), raft.ServerAddress(next.self().Peer), req, &raft.TimeoutNowResponse{}); err != nil {
			t.Fatal(err)
		}
		eventually(t, "an election", next.replica.Leads)
		time.Sleep(2 * lease.ExclusiveWait) // gives a defect time to show
		eventually(t, "the successor to decide", func() bool {
			c.clock.stopped.Add(int64(time.Millisecond))
			return next.Leading()
		})
		if old.ConfirmLeader(0) {
			t.Error("the deposed leader still answers reads")
		}
	})
}

func TestLateOrderIsRefused(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, l := startPatientCluster(t, 3)
		to, _ := replica.FindServer(l.replica.Configuration().Servers, c.others(l)[0].cfg.ID)
		var sent sync.Map
		note := func(_ string, b []byte) { sent.Store(timeoutNow(b), string(b)) }
		c.beforeWrite.Store(&note)
		term := l.Status().Term
		if err := <-l.transfers.Order(to, term-1); err == nil || !strings.Contains(err.Error(), "arrived too late") {
			t.Errorf("an order of an earlier term: %v", err)
		}
		if request, _ := sent.Load(true); !strings.Contains(request.(string), l.replica.RaftID+" term ") {
			t.Errorf("a release that trusts its leader's ID would skip the wait for the lease: %q", request)
		}
		c.clock.boot.Add(int64(l.Node.cfg.Heartbeat)) // the processes were stopped
		if err := <-l.transfers.Order(to, term); err == nil || !strings.Contains(err.Error(), "arrived too late") {
			t.Errorf("an order that waited for the process: %v", err)
		}
		wantLeading(t, l)
	})
}

// Below feature level 3, the next leader may not wait for the exclusive lease.
func TestLeaderBesideAnOldReleaseConfirmsEachRead(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		var frozen stoppableClock
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.Heartbeat, cfg.Election, cfg.Lease = time.Second, time.Second, time.Second })
		for _, tn := range c.nodes {
			tn.cfg.Clock = &frozen
			c.start(tn, beforeTxn)
		}
		var l *testNode
		eventually(t, "a confirmed leader", func() bool {
			l = c.leader()
			return l.ConfirmLeader(time.Second)
		})
		frozen.stop()
		eventually(t, "acknowledgements", func() bool {
			ack, _ := l.lease.LastAck(c.others(l)[0].replica.ServerID(), l.Status().Term)
			return ack.Sent == frozen.Boot()
		})
		if l.ConfirmLeader(0) {
			t.Error("it relies on earlier acknowledgements")
		}
	})
}
