package transport

import (
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
)

// earlyLink is a leader's link to one follower, which has appended entry 10 of term 2.
type earlyLink struct {
	EarlyAppends
	t     *testing.T
	moved handClock
	to    raft.Server

	wire   sync.Mutex
	sent   []string // previous index + number of entries
	answer func(*raft.AppendEntriesResponse) error
}

type handClock struct {
	env.Clock
	boot atomic.Int64
}

func (c *handClock) Boot() int64 { return c.boot.Load() }

func acceptAppend(resp *raft.AppendEntriesResponse) error { resp.Success = true; return nil }

func newEarlyLink(t *testing.T) *earlyLink {
	l := &earlyLink{t: t, to: raft.Server{ID: "f", Address: "a"}, answer: acceptAppend}
	l.clock, l.maxAge = &l.moved, time.Hour
	l.senders = newWorkers(t.Context().Done())
	l.send = func(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
		l.wire.Lock()
		l.sent = append(l.sent, fmt.Sprintf("%d+%d", req.PrevLogEntry, len(req.Entries)))
		l.wire.Unlock()
		if !Replicates(req) {
			return nil
		}
		return l.answer(resp)
	}
	l.ask(2, 9, 1)
	l.expect("9+1")
	return l
}

func (l *earlyLink) write(term, index uint64) {
	l.Start(raft.Log{Term: term, Index: index}, index-1, []raft.Server{l.to})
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
			l.Await(time.Second)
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
			l.answer = func(*raft.AppendEntriesResponse) error { return io.ErrClosedPipe }
			l.write(2, 11)
			l.answer = acceptAppend
			for _, want := range []error{io.ErrClosedPipe, nil} {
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
