package lease

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/internal/testutil/testenv"
)

// These tests pin what the exclusive lease assumes of hashicorp/raft. Each talks to one real instance over TCP.

//lint:file-ignore SA1019 The deprecated field is what they test.

// startRaft returns a follower that never stands by itself, and the transport of the other voter.
func startRaft(t *testing.T) (r *raft.Raft, at raft.ServerAddress, peer *raft.NetworkTransport) {
	own, peer := listen(t), listen(t)
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.LogOutput = "raft", io.Discard
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = time.Hour, time.Hour, time.Hour
	store := raft.NewInmemStore()
	r, err := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, raft.NewDiscardSnapshotStore(), own)
	testenv.Must(t, err)
	t.Cleanup(func() { r.Shutdown() })
	servers := []raft.Server{{ID: "raft", Address: own.LocalAddr()}, {ID: "peer", Address: peer.LocalAddr()}}
	testenv.Must(t, r.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
	return r, own.LocalAddr(), peer
}

func listen(t *testing.T) *raft.NetworkTransport {
	tr, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Minute, io.Discard)
	testenv.Must(t, err)
	t.Cleanup(func() { tr.Close() })
	return tr
}

func headerOf(peer *raft.NetworkTransport) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("peer"), Addr: []byte(peer.LocalAddr())}
}

var someGrant = grant{shortGrant, floor{2, 3}}.encode()

func TestRaftCarriesGrants(t *testing.T) {
	from, to := listen(t), listen(t)
	go func() {
		request := <-to.Consumer()
		request.Respond(&raft.AppendEntriesResponse{}, nil)
		vote := <-to.Consumer()
		vote.Respond(&raft.RequestVoteResponse{Peers: request.Command.(*raft.AppendEntriesRequest).Leader}, nil)
	}()
	var vote raft.RequestVoteResponse
	testenv.Must(t, from.AppendEntries("", to.LocalAddr(), &raft.AppendEntriesRequest{Leader: someGrant}, new(raft.AppendEntriesResponse)))
	testenv.Must(t, from.RequestVote("", to.LocalAddr(), new(raft.RequestVoteRequest), &vote))
	if !bytes.Equal(vote.Peers, someGrant) {
		t.Errorf("the grant has returned as %x", vote.Peers)
	}
}

func TestRaftIgnoresARequestsGrantAndLeavesTheTermBeforeItVotes(t *testing.T) {
	r, at, peer := startRaft(t)
	accepts := func() bool {
		var reply raft.AppendEntriesResponse
		testenv.Must(t, peer.AppendEntries("raft", at, &raft.AppendEntriesRequest{RPCHeader: headerOf(peer), Term: 2, Leader: someGrant}, &reply))
		return reply.Success
	}
	if !accepts() {
		t.Fatal("it rejects a request with a grant")
	}
	if leader, _ := r.LeaderWithID(); leader != peer.LocalAddr() {
		t.Errorf("it takes %q for the leader's address", leader)
	}
	var vote raft.RequestVoteResponse
	testenv.Must(t, peer.RequestVote("raft", at, &raft.RequestVoteRequest{RPCHeader: headerOf(peer), Term: 3, LastLogTerm: 2}, &vote))
	if !vote.Granted || len(vote.Peers) > 0 {
		t.Errorf("its vote is %+v", vote)
	}
	if r.CurrentTerm() != 3 || accepts() {
		t.Error("it is still in the old term after its vote")
	}
}

func TestRaftIgnoresAVotesGrantAndSendsItsAddressInTheHeader(t *testing.T) {
	_, at, peer := startRaft(t)
	receive := func() (rpc raft.RPC) {
		select {
		case rpc = <-peer.Consumer():
		case <-time.After(time.Minute):
			t.Fatal("no request has arrived")
		}
		return rpc
	}
	testenv.Must(t, peer.TimeoutNow("raft", at, &raft.TimeoutNowRequest{RPCHeader: headerOf(peer)}, new(raft.TimeoutNowResponse)))
	candidacy := receive()
	candidacy.Respond(&raft.RequestVoteResponse{RPCHeader: headerOf(peer), Term: 2, Granted: true, Peers: someGrant}, nil)
	req, won := receive().Command.(*raft.AppendEntriesRequest)
	if !won || string(req.Addr) != string(at) || decodeGrant(req.Leader) != unknownGrant {
		t.Errorf("its next request is %+v", req)
	}
}
