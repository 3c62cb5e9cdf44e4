package cluster

import "github.com/hashicorp/raft"

// holdVotes is called once the stores are open. The previous process may have just
// acknowledged a leader, whose read lease (acks.go) assumes that this node elects
// no other for a heartbeat timeout. Raft forgets that leader at a restart.
func (n *Node) holdVotes() {
	n.votesFrom = never
	if n.logs.CurrentTerm() > 0 {
		n.votesFrom = n.clock.Boot() + int64(n.cfg.Heartbeat)
	}
}

// heldVote returns the refusal for a vote request that arrives too soon after a
// restart, or nil. A leader that transfers leadership has given up its lease.
func (n *Node) heldVote(request any) any {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	switch req := request.(type) {
	case *raft.RequestVoteRequest:
		if !req.LeadershipTransfer && n.clock.Boot() < n.votesFrom {
			return &raft.RequestVoteResponse{RPCHeader: header, Term: n.logs.CurrentTerm()}
		}
	case *raft.RequestPreVoteRequest:
		if n.clock.Boot() < n.votesFrom {
			return &raft.RequestPreVoteResponse{RPCHeader: header, Term: n.logs.CurrentTerm()}
		}
	}
	return nil
}
