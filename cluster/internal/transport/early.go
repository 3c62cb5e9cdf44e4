package transport

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
)

// EarlyAppends lets followers sync an entry while the leader does (Raft thesis, 10.2.1).
//
// Raft replicates an entry only after StoreLogs has returned. So the request that it is
// going to make is sent before the write, and when Raft makes it, it gets the follower's
// reply. Raft therefore commits nothing that the leader has not synced. A leader that
// crashes in between never leads that term again, so it cannot reuse the index and term.
//
// A follower has at most one request in flight besides heartbeats, early or not. One that
// is busy or behind is left to Raft. The quorum that committed the last entry is neither.
type EarlyAppends struct {
	clock  env.Clock
	maxAge time.Duration // of a reply for Raft, which takes it as proof of contact
	send   func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error

	senders workers

	mu        sync.Mutex
	term      uint64
	followers map[raft.ServerID]*followerProgress // in term
}

type followerProgress struct {
	header   raft.RPCHeader // of Raft's requests
	inFlight int            // Raft's requests
	early    *earlyAppend   // sent, and not yet requested by Raft

	// last is the newest entry of this term that the follower has appended, or 0 after a
	// failure. A snapshot does not count: once an entry follows it, a follower rejects
	// requests that continue from the snapshot, and Raft may still send one.
	last uint64
}

type earlyAppend struct {
	target raft.ServerAddress
	req    raft.AppendEntriesRequest

	done  chan struct{} // closed when the fields below are set
	resp  raft.AppendEntriesResponse
	err   error
	ended int64 // boot clock
}

// Start sends entry to the voters that are ready for it. It does not block.
func (ea *EarlyAppends) Start(entry raft.Log, commit uint64, members []raft.Server) {
	ea.mu.Lock()
	defer ea.mu.Unlock()
	if entry.Term != ea.term {
		return
	}
	maps.DeleteFunc(ea.followers, func(id raft.ServerID, _ *followerProgress) bool {
		return !slices.ContainsFunc(members, func(s raft.Server) bool { return s.ID == id })
	})
	for _, s := range members {
		f := ea.followers[s.ID]
		if f == nil || s.Suffrage != raft.Voter || f.inFlight > 0 || f.early != nil || f.last != entry.Index-1 {
			continue
		}
		e := &earlyAppend{target: s.Address, done: make(chan struct{}), req: raft.AppendEntriesRequest{
			RPCHeader: f.header, Term: entry.Term, PrevLogEntry: f.last, PrevLogTerm: entry.Term,
			Entries: []*raft.Log{&entry}, LeaderCommitIndex: commit,
		}}
		f.early = e
		ea.senders.run(func() {
			e.err = ea.send(s.ID, e.target, &e.req, &e.resp)
			e.ended = ea.clock.Boot()
			close(e.done)
		})
	}
}

// request performs one of Raft's requests, unless an early one has done so.
func (ea *EarlyAppends) request(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (err error) {
	f, e := ea.begin(id, req)
	if f == nil {
		return ea.send(id, target, req, resp)
	}
	if e != nil {
		<-e.done // bounded by the transport's timeouts
	}
	if e != nil && e.answers(target, req) && ea.clock.Boot()-e.ended <= int64(ea.maxAge) {
		*resp, err = e.resp, e.err
	} else {
		err = ea.send(id, target, req, resp) // followers skip entries that they have
	}
	ea.end(f, req, err == nil && resp.Success)
	return err
}

// answers reports whether the result of e stands for req, which is of the same term. An
// error stands for any request, so that Raft does not wait for two timeouts.
func (e *earlyAppend) answers(target raft.ServerAddress, req *raft.AppendEntriesRequest) bool {
	return e.target == target && (e.err != nil || req.PrevLogEntry == e.req.PrevLogEntry && len(req.Entries) == 1)
}

// begin registers a request. It returns nil for heartbeats and for past terms.
func (ea *EarlyAppends) begin(id raft.ServerID, req *raft.AppendEntriesRequest) (*followerProgress, *earlyAppend) {
	ea.mu.Lock()
	defer ea.mu.Unlock()
	if !Replicates(req) || req.Term < ea.term {
		return nil, nil
	}
	if req.Term > ea.term || ea.followers == nil {
		ea.term, ea.followers = req.Term, map[raft.ServerID]*followerProgress{}
	}
	f := ea.followers[id]
	if f == nil {
		f = &followerProgress{header: req.RPCHeader}
		ea.followers[id] = f
	}
	f.inFlight++
	return f, f.early
}

func (ea *EarlyAppends) end(f *followerProgress, req *raft.AppendEntriesRequest, accepted bool) {
	ea.mu.Lock()
	defer ea.mu.Unlock()
	f.inFlight--
	n := len(req.Entries)
	if accepted && n == 0 {
		return // only a commit index, possibly during the leader's write
	}
	f.early, f.last = nil, 0
	if accepted && req.Entries[n-1].Term == req.Term {
		f.last = req.Entries[n-1].Index
	}
}

// Await waits up to limit for the early requests in flight.
func (ea *EarlyAppends) Await(limit time.Duration) {
	var pending []*earlyAppend
	ea.mu.Lock()
	for _, f := range ea.followers {
		if f.early != nil {
			pending = append(pending, f.early)
		}
	}
	ea.mu.Unlock()
	timeout := time.After(limit)
	for _, e := range pending {
		select {
		case <-e.done:
		case <-timeout:
			return
		}
	}
}
