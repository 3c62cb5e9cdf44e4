package cluster

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/transport"
)

// restartedVoters returns two restarted members that never start an election.
// prepare runs on the voter's stores before the restart.
func restartedVoters(t *testing.T, store string, prepare func(voter *Node, candidate string)) (voter, candidate *testNode) {
	c := startTestCluster(t, 2, func(cfg *Config) { cfg.LogStore = store })
	put(t, c.leader(), "k")
	c.stop()
	voter, candidate = c.nodes[0], c.nodes[1]
	n, err := Open(voter.cfg, nil)
	if err != nil {
		t.Fatal(err)
	}
	prepare(n, candidate.self().Peer)
	n.Close()
	for _, tn := range c.nodes {
		tn.cfg.Heartbeat, tn.cfg.Election, tn.cfg.DiskStall = time.Minute, time.Minute, time.Hour
		c.start(tn)
	}
	eventually(t, "the voter to accept Raft connections", func() bool {
		conn, err := candidate.peers.Port.StreamLayer().Dial(raft.ServerAddress(voter.self().Peer), testPatience)
		return err == nil && conn.Close() == nil
	})
	return voter, candidate
}

func granted(t *testing.T, voter, candidate *testNode, req raft.RequestVoteRequest) bool {
	t.Helper()
	req.RPCHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(candidate.replica.RaftID), Addr: []byte(candidate.self().Peer)}
	var resp raft.RequestVoteResponse
	if err := candidate.replica.Transport.RequestVote(voter.replica.ServerID(), raft.ServerAddress(voter.self().Peer), &req, &resp); err != nil && err.Error() != transport.ErrVoteHeld.Error() {
		t.Fatal(err)
	}
	return resp.Granted
}

func TestTornVoteOnDiskElectsNoStaleCandidate(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		for _, store := range LogStores {
			voter, candidate := restartedVoters(t, store, func(n *Node, candidate string) {
				key := []byte("LastVoteTerm")
				n.replica.Logs.SetUint64([]byte("CurrentTerm"), 1000)
				n.replica.Logs.SetUint64(key, 999)
				n.replica.Logs.Set([]byte("LastVoteCand"), []byte(candidate))
				if err := n.replica.Logs.Backend.SetValues(logstore.Values{"LastVoteTerm": binary.BigEndian.AppendUint64(nil, 1000)}); err != nil {
					t.Fatal(err)
				}
			})
			voter.clock.boot.Add(int64(time.Minute))
			if granted(t, voter, candidate, raft.RequestVoteRequest{Term: 1000, LastLogIndex: 1, LastLogTerm: 1}) {
				t.Errorf("%s: a candidate with a stale log got the vote", store)
			}
			for range 2 {
				if !granted(t, voter, candidate, raft.RequestVoteRequest{Term: 1001, LastLogIndex: 999, LastLogTerm: 999}) {
					t.Errorf("%s: a current candidate was refused in the next term", store)
				}
			}
		}
	})
}

func TestRestartedNodeCastsNoVoteInsideTheReadLease(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		voter, candidate := restartedVoters(t, testStore(), func(*Node, string) {})
		req := raft.RequestVoteRequest{Term: 1000, LastLogIndex: 999, LastLogTerm: 999}
		if granted(t, voter, candidate, req) {
			t.Error("it voted within a heartbeat timeout of its start")
		}
		req.LeadershipTransfer = true
		if !granted(t, voter, candidate, req) {
			t.Error("it refused a leadership transfer")
		}
		voter.clock.boot.Add(int64(time.Minute))
		req.Term, req.LeadershipTransfer = 1001, false
		if !granted(t, voter, candidate, req) {
			t.Error("it refused after the lease")
		}
	})
}
