// Package testnode gives tests of front ends the real limiter without Raft or a disk: a
// leader and a follower over one state machine, with a clock that moves by hand.
package testnode

import (
	"bytes"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
	"limitd/limiter"
)

// Start is the cluster time at first: noon on a Monday.
var Start = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

// Cluster stands for three voters, of which two can be called.
type Cluster struct {
	Leader, Follower *limiter.Limiter
	FSM              *fsm.FSM
	Down             atomic.Bool  // there is no quorum
	DownFor          atomic.Int64 // for how many ns that has been so
	Disk             sync.Locker  // commits wait while a test has locked it
	InDoubt          atomic.Bool  // the next entry takes effect, but the leader does not learn that
	LastEntry        atomic.Bool  // the quorum is lost once the next entry is committed
	LostReplies      atomic.Int32 // how many of the leader's next replies do not reach the follower
	Remote           atomic.Bool  // the follower has no vote

	elapsed atomic.Int64
}

// chanLock is a mutex that lets virtual time pass while somebody waits for it.
type chanLock chan struct{}

func (l chanLock) Lock()   { l <- struct{}{} }
func (l chanLock) Unlock() { <-l }

// New starts a cluster that stops with the test. configure may be nil.
func New(t testing.TB, configure func(*limiter.Config)) *Cluster {
	c, cfg := &Cluster{FSM: fsm.New(nil), Disk: make(chanLock, 1)}, limiter.DefaultConfig()
	cfg.RequestTimeout, cfg.Voters = time.Minute, func() int { return 3 }
	if configure != nil {
		configure(&cfg)
	}
	start := func(id string, n node) *limiter.Limiter {
		cfg.Node = id
		l := limiter.New(cfg, c.FSM, n, n)
		t.Cleanup(l.Close)
		return l
	}
	c.Leader, c.Follower = start("n1", node{c, true}), start("n2", node{c, false})
	return c
}

// Advance moves cluster time.
func (c *Cluster) Advance(d time.Duration) { c.elapsed.Add(int64(d)) }

// Now is cluster time in ns.
func (c *Cluster) Now() int64 { return Start.UnixNano() + c.elapsed.Load() }

type node struct {
	*Cluster
	leader bool
}

func (n node) Leading() bool                  { return n.leader && !n.Down.Load() }
func (n node) Touch() (int64, bool)           { return n.Now(), !n.Down.Load() }
func (n node) AwaitLeader(time.Duration) bool { return !n.Down.Load() }
func (n node) EntryVersion() uint8            { return fsm.ReadsEntry }
func (n node) NonVoter() bool                 { return !n.leader && n.Remote.Load() }
func (n node) CutOff() bool                   { return n.NonVoter() && n.Down.Load() }
func (n node) Starting() bool                 { return false }
func (n node) Abort()                         {}

func (n node) Leaderless() time.Duration {
	if !n.Down.Load() {
		return 0
	}
	return time.Duration(n.DownFor.Load())
}

func (n node) Begin() (fsm.Turn, error) {
	if !n.Leading() {
		return fsm.Turn{}, errors.New("not the leader")
	}
	return fsm.Turn{Base: n.FSM.State().Last, At: n.Now(), Version: fsm.ReadsEntry}, nil
}

func (n node) Commit(entry []byte) (uint64, fsm.Outcome) {
	n.Disk.Lock()
	defer n.Disk.Unlock()
	index := n.FSM.Applied() + 1
	outcome := n.FSM.Apply(&raft.Log{Index: index, Data: entry}).(fsm.Result).Outcome
	if n.LastEntry.Swap(false) {
		n.Down.Store(true)
	}
	if n.InDoubt.Swap(false) {
		return 0, fsm.Unknown
	}
	return index, outcome
}

func (n node) CommitAndContinue(entry []byte) (uint64, fsm.Outcome, fsm.Turn) {
	index, outcome := n.Commit(entry)
	if outcome != fsm.Applied || n.Down.Load() {
		return index, outcome, fsm.Turn{}
	}
	return index, outcome, fsm.Turn{Base: index, At: n.Now(), Version: fsm.ReadsEntry}
}

func (n node) Forward(payload []byte, timeout time.Duration) ([]byte, fsm.Outcome) {
	reply := n.call(n.Leader, payload, timeout)
	if reply == nil {
		return nil, fsm.Refused
	}
	if lost := n.LostReplies.Load(); lost > 0 && n.LostReplies.CompareAndSwap(lost, lost-1) {
		return nil, fsm.Unknown
	}
	return reply, fsm.Applied
}

func (n node) Broadcast(payload []byte, timeout time.Duration) map[string][]byte {
	if n.leader {
		return map[string][]byte{"n2": n.call(n.Follower, payload, timeout)}
	}
	return map[string][]byte{"n1": n.call(n.Leader, payload, timeout)}
}

func (n node) call(to *limiter.Limiter, payload []byte, timeout time.Duration) []byte {
	if n.Down.Load() {
		return nil
	}
	replies := make(chan []byte, 1)
	to.Serve(bytes.Clone(payload), timeout, func(b []byte) { replies <- bytes.Clone(b) })
	return <-replies
}
