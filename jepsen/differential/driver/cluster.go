package driver

import (
	"bytes"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
	"limitd/internal/service/admin"
	"limitd/limiter"
)

// Level is the highest feature level that is played. The verb "level" counts down from it.
var Level int64 = fsm.ReadsEntry

// cluster is a leader and a follower over one state machine, like that of package testnode. It also
// records what the nodes propose and send, and has feature levels, latency and more faults.
type cluster struct {
	fsm      *fsm.FSM
	leader   *limiter.Limiter
	out      *transcript
	syncTime time.Duration // of an entry

	now       atomic.Int64
	level     atomic.Int64
	down      atomic.Bool  // there is no quorum
	remote    atomic.Bool  // the follower has no vote
	inDoubt   atomic.Bool  // the next entry takes effect, but the leader does not learn that
	lost      atomic.Bool  // the next entry is rejected
	diskFills atomic.Int64 // the disk is low from the n-th write on; 0: never
	damage    atomic.Int64 // selects the damage to the next forwarded request; 0: none
}

// diskLow counts a write.
func (c *cluster) diskLow() bool {
	left := c.diskFills.Load()
	if left > 1 {
		c.diskFills.Add(-1)
	}
	return left == 1
}

func (c *cluster) turn() fsm.Turn {
	return fsm.Turn{Base: c.fsm.State().Last, At: c.now.Load(), Version: uint8(c.level.Load())}
}

func (c *cluster) apply(entry []byte) (uint64, fsm.Outcome) {
	index := c.fsm.Applied() + 1
	return index, c.fsm.Apply(&raft.Log{Index: index, Data: entry}).(fsm.Result).Outcome
}

// write changes the table behind the limiter's back. No round may be open.
func (c *cluster) write(effects ...fsm.Effect) {
	c.apply(fsm.AppendEntry(nil, c.turn(), effects))
}

// node is the Proposer, the Router and the Admin of one limiter.
type node struct {
	*cluster
	admin.Admin // nil: no call changes the members
	leads       bool
}

func (n node) Leading() bool                  { return n.leads && !n.down.Load() }
func (n node) Touch() (int64, bool)           { return n.now.Load(), !n.down.Load() }
func (n node) AwaitLeader(time.Duration) bool { return !n.down.Load() }
func (n node) EntryVersion() uint8            { return uint8(n.level.Load()) }
func (n node) NonVoter() bool                 { return !n.leads && n.remote.Load() }
func (n node) CutOff() bool                   { return n.NonVoter() && n.down.Load() }
func (n node) Starting() bool                 { return false }
func (n node) Abort()                         {}
func (n node) Nodes() []admin.NodeInfo        { return nil }

func (n node) Status() admin.Status {
	return admin.Status{Time: n.now.Load(), Offset: n.fsm.State().Offset, WritesEntry: n.EntryVersion(), Voters: 3}
}

func (n node) Begin() (fsm.Turn, error) {
	if !n.Leading() {
		return fsm.Turn{}, errors.New("not the leader")
	}
	return n.turn(), nil
}

func (n node) Commit(entry []byte) (uint64, fsm.Outcome) {
	n.out.add("entry", "%q", entry)
	time.Sleep(n.syncTime)
	if n.lost.Swap(false) {
		return 0, fsm.Refused
	}
	index, outcome := n.apply(entry)
	if n.inDoubt.Swap(false) {
		return 0, fsm.Unknown
	}
	return index, outcome
}

func (n node) CommitAndContinue(entry []byte) (uint64, fsm.Outcome, fsm.Turn) {
	index, outcome := n.Commit(entry)
	if outcome != fsm.Applied {
		return index, outcome, fsm.Turn{}
	}
	return index, outcome, n.turn()
}

// Forward takes a time that depends on the request, so that the follower's goroutines, which would
// otherwise race, act at different instants.
func (n node) Forward(request []byte, timeout time.Duration) ([]byte, fsm.Outcome) {
	if n.down.Load() {
		return nil, fsm.Refused
	}
	request = bytes.Clone(request)
	if d := int(n.damage.Swap(0)); d != 0 {
		request[d%len(request)] ^= 1 << (d / len(request) % 8)
	}
	n.out.add("request", "%q", request)
	latency := time.Duration(len(request))
	time.Sleep(latency)
	answers := make(chan []byte, 1)
	n.leader.Serve(request, timeout, func(b []byte) { answers <- bytes.Clone(b) })
	answer := <-answers
	time.Sleep(latency)
	n.out.add("response", "%q", answer)
	if answer == nil {
		return nil, fsm.Refused
	}
	return answer, fsm.Applied
}
