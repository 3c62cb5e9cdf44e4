package cluster

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

// earlyLink is a leader's link to one follower, which has appended entry 10 of term 2.
type earlyLink struct {
	earlyAppends
	t     *testing.T
	moved movedClock
	to    raft.Server

	wire   sync.Mutex
	sent   []string // previous index + number of entries
	answer func(*raft.AppendEntriesResponse) error
}

func acceptAppend(resp *raft.AppendEntriesResponse) error { resp.Success = true; return nil }

func newEarlyLink(t *testing.T) *earlyLink {
	l := &earlyLink{t: t, to: raft.Server{ID: "f", Address: "a"}, answer: acceptAppend}
	l.clock, l.maxAge = &l.moved, time.Hour
	l.senders = newWorkers(t.Context().Done())
	l.send = func(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		l.wire.Lock()
		l.sent = append(l.sent, fmt.Sprintf("%d+%d", req.PrevLogEntry, len(req.Entries)))
		l.wire.Unlock()
		if !replicates(req) {
			return nil
		}
		return l.answer(resp)
	}
	l.ask(2, 9, 1)
	l.expect("9+1")
	return l
}

func (l *earlyLink) write(term, index uint64) {
	l.start(raft.Log{Term: term, Index: index}, index-1, []raft.Server{l.to})
	synctest.Wait()
}

// ask makes Raft's request for n entries after prev.
func (l *earlyLink) ask(term, prev, n uint64) (resp raft.AppendEntriesResponse, err error) {
	req := &raft.AppendEntriesRequest{Term: term, PrevLogEntry: prev}
	for i := range n {
		req.Entries = append(req.Entries, &raft.Log{Term: term, Index: prev + 1 + i})
	}
	err = l.request(l.to.ID, l.to.Address, req, &resp)
	return resp, err
}

func (l *earlyLink) hold() chan struct{} {
	held := make(chan struct{})
	l.answer = func(resp *raft.AppendEntriesResponse) error { <-held; return acceptAppend(resp) }
	return held
}

// expect checks what was sent since its last call.
func (l *earlyLink) expect(want ...string) {
	l.t.Helper()
	synctest.Wait()
	if !slices.Equal(l.sent, want) {
		l.t.Errorf("sent %v, want %v", l.sent, want)
	}
	l.sent = nil
}

func TestEarlyAppends(t *testing.T) {
	for name, test := range map[string]func(*earlyLink){
		"each entry is sent once": func(l *earlyLink) {
			l.write(2, 11)
			l.ask(2, 10, 0)
			l.expect("10+1", "10+0")
			if resp, err := l.ask(2, 10, 1); err != nil || !resp.Success {
				l.t.Errorf("reply %+v, %v", resp, err)
			}
			l.write(2, 12)
			l.expect("11+1")
		},
		"a slow follower gets one request and heartbeats": func(l *earlyLink) {
			held := l.hold()
			for i := range uint64(100) {
				l.write(2, 11+i)
			}
			go l.ask(2, 10, 8)
			l.ask(2, 0, 0)
			l.await(time.Second)
			l.expect("10+1", "0+0")
			close(held)
			l.expect("10+8")
			l.write(2, 111)
			l.expect()
		},
		"Raft's request is not overtaken": func(l *earlyLink) {
			defer close(l.hold())
			go l.ask(2, 10, 0)
			l.expect("10+0")
			l.write(2, 11)
			l.expect()
		},
		"an error reaches Raft once": func(l *earlyLink) {
			l.answer = func(*raft.AppendEntriesResponse) error { return errCut }
			l.write(2, 11)
			l.answer = acceptAppend
			for _, want := range []error{errCut, nil} {
				if _, err := l.ask(2, 10, 1); err != want {
					l.t.Errorf("error %v, want %v", err, want)
				}
				l.expect("10+1")
			}
		},
		"a rejection reaches Raft": func(l *earlyLink) {
			l.answer = func(resp *raft.AppendEntriesResponse) error { resp.Term = 3; return nil }
			l.write(2, 11)
			if resp, _ := l.ask(2, 10, 1); resp.Success || resp.Term != 3 {
				l.t.Errorf("reply %+v", resp)
			}
			l.write(2, 12)
			l.expect("10+1")
		},
		"an old reply is not reused": func(l *earlyLink) {
			l.write(2, 11)
			l.moved.boot.Add(int64(2 * l.maxAge))
			l.ask(2, 10, 1)
			l.expect("10+1", "10+1")
		},
		"terms do not mix": func(l *earlyLink) {
			l.write(3, 11)
			l.expect()
			l.write(2, 11)
			l.ask(3, 10, 1)
			l.expect("10+1", "10+1")
		},
		"nothing is sent early after a snapshot": func(l *earlyLink) {
			l.ask(2, 50, 0)
			l.write(2, 51)
			l.expect("50+0")
		},
		"non-voters are left to Raft": func(l *earlyLink) {
			l.to.Suffrage = raft.Nonvoter
			l.write(2, 11)
			l.expect()
		},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(newEarlyLink(t)) }) })
	}
}

// The entry is then on one follower only. It is committed if that follower is in the next
// quorum, and overwritten if not.
func TestLeaderDiesAfterSendingAndBeforeSyncing(t *testing.T) {
	t.Parallel()
	for _, kept := range []bool{true, false} {
		runVirtual(t, fmt.Sprint("kept=", kept), func(t *testing.T) {
			c := newTestCluster(t, 3)
			var armed, died atomic.Bool
			for i, tn := range c.nodes[:2] {
				other := c.nodes[1-i]
				tn.cfg.Write = func(write func() error) error {
					if !armed.Load() || !tn.replica.leads() {
						return write()
					}
					tn.replica.trans.early.await(testPatience)
					r := tn.replica.raft.Load()
					if ack, _ := tn.lease.acks.peer(other.replica.serverID(), r.CurrentTerm()); ack.match <= r.LastIndex() {
						return write()
					}
					armed.Store(false)
					died.Store(true)
					return errors.New("power cut")
				}
			}
			for _, tn := range c.nodes {
				c.start(tn)
			}
			put(t, c.leader(), "before")
			c.converge()
			absent := c.nodes[2]
			absent.Close()

			var leader *testNode
			var key string
			var outcome fsm.Outcome
			eventually(t, "an entry to be sent early", func() bool {
				leader, key = c.leader(absent), key+"k"
				if turn, err := leader.Begin(); err == nil {
					armed.Store(true)
					_, outcome = leader.proposer.propose(turn.Term, putEntry(turn, key))
					armed.Store(false) // within the turn, so that no idle entry is hit
					leader.proposer.endTurn()
				}
				return died.Load()
			})
			follower := c.others(leader)[0]
			if outcome != fsm.Unknown || has(leader, key) || has(follower, key) {
				t.Fatalf("outcome %v; applied by the leader: %v, by the follower: %v", outcome, has(leader, key), has(follower, key))
			}
			leader.Close()
			follower.Close()

			first, last := leader, follower
			if kept {
				first, last = follower, leader
			}
			c.start(first)
			c.start(absent)
			put(t, c.leader(last), "after")
			c.start(last)
			c.converge()
			for _, tn := range c.nodes {
				if has(tn, key) != kept || !has(tn, "before") || !has(tn, "after") {
					t.Errorf("%s has the entry: %v, the one before: %v, the one after: %v", tn.cfg.ID, has(tn, key), has(tn, "before"), has(tn, "after"))
				}
			}
		})
	}
}
