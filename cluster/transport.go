package cluster

import (
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	transportTimeout = 3 * time.Second
	// waitingRPCs is how many requests may wait for raft's main loop and still be
	// noted when they arrive. Each connection has one at most.
	waitingRPCs = 64
	// pooledConns is how many idle connections are kept to each peer.
	pooledConns = 3
)

// errStalled is why a leader whose disk does not answer sends nothing.
var errStalled = errors.New("disk stalled for longer than raft.heartbeat; pausing replication to trigger an election")

// errVoteHeld makes a candidate ask again, which a plain refusal would not.
var errVoteHeld = errors.New("the node has just started, and does not vote yet")

// transportLease is the read lease as the transport uses it.
type transportLease interface {
	heard(*raft.AppendEntriesRequest)
	heldVote(request any) (refusal any)
	outgoing(*raft.AppendEntriesRequest) *raft.AppendEntriesRequest
	sending(term uint64)
	acknowledged(id raft.ServerID, req *raft.AppendEntriesRequest, sent int64)
	failed(id raft.ServerID, term uint64)
	inContact(id raft.ServerID, term uint64) bool
}

// transportReplica is the Raft state that the transport consults.
type transportReplica interface {
	isBehind(term uint64) bool
	isCandidate() bool
	admitCandidate(*raft.RPCHeader)
	replicatesTo(id raft.ServerID, target raft.ServerAddress, term uint64) bool
	route(id raft.ServerID, registered raft.ServerAddress) raft.ServerAddress
	stuck(boot int64) bool
}

// transportFormats adapts snapshot streams to the versions of both ends.
type transportFormats interface {
	fitStream(id raft.ServerID, req *raft.InstallSnapshotRequest, data io.Reader) error
	withSenderLevel(sender string, stream io.Reader) io.Reader
}

type transportConfig struct {
	clock     Clock
	heartbeat time.Duration
	life      *lifecycle
	lease     transportLease
	replica   transportReplica
	formats   transportFormats
	holdLog   func(id raft.ServerID, index uint64) (ended func())

	extend     func(raft.ServerID, *raft.AppendEntriesRequest) // may be nil
	checkOrder func(*raft.TimeoutNowRequest) error
}

// transport is raft's network transport, seen through by the node: it notes which
// requests were acknowledged and which arrived, and keeps a leader silent whose
// disk is stuck. All requests go through raft's main loop, heartbeats too: raft's
// shortcut for them changes term and state beside it.
type transport struct {
	*raft.NetworkTransport // concrete, so that its optional methods stay visible
	transportConfig

	early   earlyAppends
	retries sync.Map // raft.ServerID to *retryState

	in   chan raft.RPC
	done chan struct{}
	cut  atomic.Pointer[func(raft.ServerID) error] // tests cut the network here

	installs atomic.Int64                              // snapshots that are being installed here
	bodies   sync.Map                                  // *body: of them
	progress atomic.Int64                              // boot clock of the newest step of one
	slow     atomic.Pointer[func(io.Reader) io.Reader] // tests hold a snapshot up here that is being sent
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

func newTransport(cfg transportConfig, stream raft.StreamLayer, logger hclog.Logger) *transport {
	t := &transport{
		NetworkTransport: raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream:  stream,
			MaxPool: pooledConns,
			Timeout: transportTimeout,
			// More in flight can wedge the replication to a follower for good after
			// one failed append, with heartbeats going on.
			MaxRPCsInFlight: 1,
			Logger:          logger,
		}),
		transportConfig: cfg,
		in:              make(chan raft.RPC, waitingRPCs),
		done:            make(chan struct{}),
	}
	t.early = earlyAppends{clock: cfg.clock, maxAge: cfg.heartbeat / 10, send: t.appendEntries, senders: newWorkers(t.done)}
	go t.receive()
	return t
}

// SetHeartbeatHandler implements raft.Transport; there is no shortcut.
func (t *transport) SetHeartbeatHandler(func(raft.RPC)) {}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.in }

// Close implements raft.WithClose.
func (t *transport) Close() error {
	select {
	case <-t.done:
	default:
		close(t.done)
	}
	return t.NetworkTransport.Close()
}

// receive hands requests on to raft and notes what they tell.
func (t *transport) receive() {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-t.NetworkTransport.Consumer():
		case <-t.done:
			return
		}
		if refusal := t.lease.heldVote(rpc.Command); refusal != nil {
			rpc.Respond(refusal, errVoteHeld)
			continue
		}
		switch req := rpc.Command.(type) {
		case *raft.AppendEntriesRequest:
			t.lease.heard(req)
			if t.replica.isBehind(req.Term) {
				t.freeLoop()
			}
		case *raft.InstallSnapshotRequest:
			rpc.Reader = t.formats.withSenderLevel(string(req.Addr), rpc.Reader)
			rpc = t.watchInstall(rpc)
		case *raft.RequestVoteRequest:
			t.freeLoop()
			t.replica.admitCandidate(&req.RPCHeader)
		case *raft.RequestPreVoteRequest:
			t.freeLoop()
			t.replica.admitCandidate(&req.RPCHeader)
		case *raft.TimeoutNowRequest:
			if err := t.checkOrder(req); err != nil {
				rpc.Respond(&raft.TimeoutNowResponse{}, err)
				continue
			}
		}
		if !t.deliver(rpc) {
			return
		}
	}
}

// deliver gives raft a request, a node's own too.
func (t *transport) deliver(rpc raft.RPC) bool {
	select {
	case t.in <- rpc:
		return true
	case <-t.done:
		return false
	}
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.extend != nil {
		t.extend(id, req)
	}
	err := t.early.request(id, target, req, resp)
	if replicates(req) {
		t.paceRetry(id, target, req.Term, err)
	}
	return err
}

// replicates tells a request that replicates from a heartbeat, which has nothing in it.
func replicates(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry > 0 || req.LeaderCommitIndex > 0 || len(req.Entries) > 0
}

// appendEntries sends a request once.
func (t *transport) appendEntries(id raft.ServerID, target raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.severed(id); err != nil {
		return err
	}
	sent := t.clock.Boot()
	if t.replica.stuck(sent) {
		return errStalled
	}
	t.lease.sending(req.Term)
	if err := t.NetworkTransport.AppendEntries(id, t.replica.route(id, target), t.lease.outgoing(req), resp); err != nil {
		return err
	}
	if err := t.severed(id); err != nil {
		return err
	}
	if resp.Success && resp.Term == req.Term {
		t.lease.acknowledged(id, req, sent)
	}
	t.noteReply(id)
	return nil
}

// AppendEntriesPipeline implements raft.Transport: one request at a time.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// RequestVote implements raft.Transport.
func (t *transport) RequestVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.severed(id); err != nil {
		return err
	}
	return skipClosedConns(func() error { return t.NetworkTransport.RequestVote(id, t.replica.route(id, target), req, resp) })
}

// RequestPreVote implements raft.WithPreVote. Raft asks each voter once in one to two election timeouts.
// The request is repeated meanwhile until the voter can answer, so that an outage ends soon after its return.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.severed(id); err != nil {
		return err
	}
	for began := time.Now(); ; {
		err := skipClosedConns(func() error { return t.NetworkTransport.RequestPreVote(id, t.replica.route(id, target), req, resp) })
		if err == nil || time.Since(began) > 2*t.heartbeat {
			return err
		}
		pause := t.heartbeat/20 + rand.N(t.heartbeat/5) // random, so that candidates do not split the vote
		if !sleep(pause, t.life.stopping) || !t.replica.isCandidate() {
			return err
		}
	}
}

// TimeoutNow implements raft.Transport.
func (t *transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, t.replica.route(id, target), req, resp)
}

// skipClosedConns repeats a request that met a closed connection. Followers exchange no Raft
// requests, so the pooled connections to one that has restarted stay until an election uses them.
// Raft asks each voter once, and would wait for the election timeout. A voter gives a repeated
// request the same vote.
func skipClosedConns(request func() error) error {
	for stale := 0; ; stale++ {
		err := request()
		closed := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
		if !closed || stale == pooledConns {
			return err
		}
	}
}

// severed is the error of a link that a test has cut.
func (t *transport) severed(id raft.ServerID) error {
	if f := t.cut.Load(); f != nil {
		return (*f)(id)
	}
	return nil
}

// campaign makes this node stand for election at once, as a leader that hands
// over would.
func (t *transport) campaign() {
	t.deliver(raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: make(chan raft.RPCResponse, 1),
	})
}
