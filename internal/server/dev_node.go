package server

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/service/admin"
)

const devID = "dev"

// devNode stands in for a cluster of one that keeps its state only in memory.
type devNode struct {
	fsm     *fsm.FSM
	manual  bool
	started time.Time

	turn      sync.Mutex
	advancing sync.Mutex
	advanced  atomic.Int64 // ns
}

func (n *devNode) now() int64 {
	elapsed := n.advanced.Load()
	if !n.manual {
		elapsed = int64(time.Since(n.started))
	}
	return n.started.UnixNano() + elapsed
}

func (n *devNode) FSM() *fsm.FSM                            { return n.fsm }
func (n *devNode) LogWriteTimes() ([]uint64, time.Duration) { return make([]uint64, 32), 0 }
func (n *devNode) Leading() bool                            { return true }
func (n *devNode) Touch() (int64, bool)                     { return n.now(), true }
func (n *devNode) AwaitLeader(time.Duration) bool           { return true }
func (n *devNode) EntryVersion() uint8                      { return fsm.ReadsEntry }
func (n *devNode) Abort()                                   { n.turn.Unlock() }

func (n *devNode) Forward([]byte, time.Duration) ([]byte, fsm.Outcome) { return nil, fsm.Refused }

func (n *devNode) Begin() (fsm.Turn, error) {
	n.turn.Lock()
	return fsm.Turn{Base: n.fsm.State().Last, Term: 1, At: n.now(), Version: fsm.ReadsEntry}, nil
}

func (n *devNode) Commit(entry []byte) (uint64, fsm.Outcome) {
	defer n.turn.Unlock()
	index := n.fsm.Applied() + 1
	return index, n.fsm.Apply(&raft.Log{Index: index, Term: 1, Data: entry}).(fsm.Result).Outcome
}

// tick moves the state to the present, and frees what has expired.
func (n *devNode) tick() {
	const slots = 4096
	turn, _ := n.Begin() // cannot fail
	n.Commit(fsm.AppendEntry(nil, turn, nil))
	for n.fsm.Sweep(slots) >= slots/4 {
	}
}

// Advance implements [admin.Clock].
func (n *devNode) Advance(d time.Duration) error {
	if !n.manual {
		return admin.ErrNoManualClock
	}
	n.advancing.Lock()
	defer n.advancing.Unlock()
	if n.advanced.Load() > int64(admin.MaxAdvance-d) {
		return fmt.Errorf("the clock can advance by at most %s in all; restart limitd dev", algo.FormatDuration(int64(admin.MaxAdvance)))
	}
	const step = 365 * 24 * time.Hour // the state machine ignores a jump of over 400 days
	for ; d > 0; d -= step {
		n.turn.Lock() // a round has one time
		n.advanced.Add(int64(min(d, step)))
		n.turn.Unlock()
		n.tick()
	}
	return nil
}

// devAdmin is the node as the wire sees it.
type devAdmin struct {
	*devNode
	addr, version string
}

var errDev = errors.New("limitd dev has no cluster and no disk; use limitd local")

func (a devAdmin) Change(admin.Change) error     { return errDev }
func (a devAdmin) SaveSnapshot() (string, error) { return "", errDev }

func (a devAdmin) Status() admin.Status {
	st, now := a.fsm.State(), a.now()
	return admin.Status{
		ID: devID, RaftID: devID, LeaderID: devID, LeaderAddr: a.addr, Role: "leader", Voters: 1, Ready: true,
		Term: 1, Commit: st.Applied, Applied: st.Applied, Last: st.Last, WritesEntry: fsm.ReadsEntry,
		Time: now, Offset: st.Offset, WallOffset: now - time.Now().UnixNano(), ZoneData: algo.ZoneData(),
	}
}

func (a devAdmin) Nodes() []admin.NodeInfo {
	return []admin.NodeInfo{{ID: devID, RaftID: devID, Resp: a.addr, Role: "leader", Applied: a.fsm.Applied(), Version: a.version}}
}

func (a devAdmin) Hashes() (points []admin.HashPoint) {
	for _, p := range a.fsm.Hashes() {
		points = append(points, admin.HashPoint(p))
	}
	return points
}
