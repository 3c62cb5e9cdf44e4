package membership

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
	"limitd/cluster/internal/replica"
	"limitd/fsm"
)

// inviteTimeout bounds the wait for the answer to an invitation.
const inviteTimeout = 3 * time.Second

// invitation is what the leader sends to a node before adding it (peer.KindInvite). It exposes a wrong address,
// old data or a node of another cluster while the configuration is still unchanged.
type invitation struct {
	RaftID string `json:"raft_id,omitempty"` // of the member that is meant, if it is one already
	Voter  bool   `json:"voter"`             // it shall get a vote
	Leader string `json:"leader"`            // the leader's peer address

	Unasked bool `json:"unasked,omitempty"` // the node with RaftID is only told where the leader is

	ClusterID  string `json:"cluster_id,omitempty"` // hex, of the leader; with its generation
	Generation uint64 `json:"generation,omitempty"`
}

// lineage returns the leader's cluster ID and generation, or zeros if it has sent none.
func (q *invitation) lineage() (of peer.Identity, err error) {
	b, err := hex.DecodeString(q.ClusterID)
	if err != nil || len(b) != 0 && len(b) != len(of.Cluster) {
		return of, fmt.Errorf("invalid cluster ID %.40q", q.ClusterID)
	}
	of.Generation = q.Generation
	copy(of.Cluster[:], b)
	return of, nil
}

// takeIn adds a waiting node as a non-voter, or changes the peer address of a member.
func (ms *Manager) takeIn(ctx context.Context, base replica.Configuration, c reconfig.Change) error {
	member, is := replica.FindServer(base.Servers, c.ID)
	byRaftID := datadir.NodeID(c.ID) != ""
	if is && byRaftID && string(member.Address) == c.Peer {
		return nil
	}
	if !is && ms.needsNewAddress(base) {
		return reconfig.Later("the leader is registering its new peer address")
	}
	if byRaftID && !is {
		if s, ok := replica.FindServer(base.Servers, datadir.NodeID(c.ID)); ok {
			return alreadyMember(s)
		}
	}
	for _, s := range base.Servers {
		if string(s.Address) == c.Peer && s.ID != member.ID {
			if now := ms.whereIs(s); is && (now != c.Peer || unparked(ms.whereIs(member)) == c.Peer) {
				return ms.vacate(ctx, base, s, now)
			}
			return fmt.Errorf("%s is the peer address of %s: give %s another one (node.peer, --peer-listen), set --advertise on both if they are on different machines, or remove %s first: limitd cluster remove %s",
				c.Peer, replica.NodeID(s), c.ID, replica.NodeID(s), replica.NodeID(s))
		}
	}
	if is && member.ID == ms.replica.ServerID() {
		if own := ms.Self().Peer; c.Peer != string(member.Address) && c.Peer != own { // no invitation checks the leader's own address
			return fmt.Errorf("%s is the leader and its peer address is %s, not %s: restart it with the new address first (node.peer, --peer-listen), then move it", replica.NodeID(member), own, c.Peer)
		}
		return ms.moveTo(ctx, base, member, c.Peer)
	}
	pool := ms.currentPool(base)
	spare := pool.Voters > 0 && !c.NonVoter // a spare does not ask for its vote
	status, err := ms.invite(c, invitation{RaftID: string(member.ID), Voter: !c.NonVoter && !spare, Leader: ms.Self().Peer})
	switch {
	case err != nil && is && !byRaftID && refusedAs(err, peer.RefusedReceiver, peer.RefusedMismatch):
		return alreadyMember(member)
	case err != nil && localOnly(c.Peer) && !localOnly(ms.Self().Peer):
		return fmt.Errorf("other machines cannot reach a node at %s: start it with --advertise HOST (%w)", c.Peer, err)
	case err != nil:
		return err
	case status.RaftID != c.ID && datadir.NodeID(status.RaftID) != c.ID:
		return fmt.Errorf("%s answers at %s, not %s: correct the peer address", status.RaftID, c.Peer, c.ID)
	case is && status.RaftID == string(member.ID):
		return ms.moveTo(ctx, base, member, c.Peer)
	}
	if s, ok := replica.FindServer(base.Servers, datadir.NodeID(status.RaftID)); ok {
		return alreadyMember(s)
	}
	if spare {
		if err := ms.enterPool(pool, status.RaftID); err != nil {
			return err
		}
	}
	return ms.submit(ctx, func(r *raft.Raft) raft.Future {
		return r.AddNonvoter(raft.ServerID(status.RaftID), raft.ServerAddress(c.Peer), base.Index, ms.Cfg.Heartbeat)
	})
}

// moveTo gives a member, whatever its vote, another peer address.
func (ms *Manager) moveTo(ctx context.Context, base replica.Configuration, s raft.Server, addr string) error {
	if string(s.Address) == addr {
		return nil
	}
	return ms.submit(ctx, func(r *raft.Raft) raft.Future {
		if s.Suffrage == raft.Voter {
			return r.AddVoter(s.ID, raft.ServerAddress(addr), base.Index, ms.Cfg.Heartbeat)
		}
		return r.AddNonvoter(s.ID, raft.ServerAddress(addr), base.Index, ms.Cfg.Heartbeat)
	})
}

// whereIs is the peer address of a member as far as this node knows, registered or not.
func (ms *Manager) whereIs(s raft.Server) string {
	if s.ID == ms.replica.ServerID() && (ms.Cfg.AutoJoin || ms.peers.FoundHere()) {
		return ms.Self().Peer
	}
	return ms.replica.AddressOf(s)
}

// vacate frees the registered address of s, which has moved to the address now, so that a retry can give it to
// another member. Raft refuses two members at one address. If now is taken too, as after an exchange, s is
// "parked": registered as host:07380 for host:7380, which is another string for the same port.
func (ms *Manager) vacate(ctx context.Context, base replica.Configuration, s raft.Server, now string) error {
	for slices.ContainsFunc(base.Servers, func(o raft.Server) bool { return string(o.Address) == now }) {
		host, port, _ := net.SplitHostPort(now)
		now = net.JoinHostPort(host, "0"+port)
	}
	return cmp.Or(ms.moveTo(ctx, base, s, now), reconfig.Later(replica.NodeID(s)+" was registered at that address"))
}

func alreadyMember(s raft.Server) error {
	return fmt.Errorf("%s is already a member, as %s with another data directory: restore that directory, or remove it first: limitd cluster remove %s",
		replica.NodeID(s), s.ID, replica.NodeID(s))
}

// invite asks the node that waits at a peer address. The answer is its status.
func (ms *Manager) invite(c reconfig.Change, q invitation) (peerview.Status, error) {
	of := ms.replica.Lineage()
	q.ClusterID, q.Generation = hex.EncodeToString(of.Cluster[:]), of.Generation
	b, err := json.Marshal(q)
	if err != nil {
		return peerview.Status{}, err
	}
	reply, o := ms.peers.Port.Call(c.Peer, peer.KindInvite, b, inviteTimeout)
	if o != fsm.Applied || len(reply) == 0 {
		err := peer.ErrNoAnswer
		if last := ms.peers.Port.LastError(c.Peer); last != nil {
			err = last
		}
		var ref *peer.Refusal
		if errors.As(err, &ref) {
			return peerview.Status{}, fmt.Errorf("the node at %s cannot join: %w", c.Peer, err)
		}
		return peerview.Status{}, reconfig.NotNow("cannot reach a joining node at %s: %w", c.Peer, err)
	}
	if reply[0] != 0 {
		return peerview.Status{}, fmt.Errorf("the node at %s cannot join: %s", c.Peer, reply[1:])
	}
	status, err := peerview.ParseStatus(reply[1:])
	if err == nil {
		err = ms.formats.Unreadable(status)
	}
	if err == nil {
		ms.peers.NotePolled(status) // the feature level depends on what it reads
	}
	return status, err
}

// refusedAs reports whether a handshake was refused for one of these reasons.
func refusedAs(err error, codes ...peer.RefusalCode) bool {
	ref, ok := errors.AsType[*peer.Refusal](err)
	return ok && slices.Contains(codes, ref.Code)
}

// AnswerInvite handles peer.KindInvite: an invitation as JSON in; a 0 byte and this node's
// status out, or a 1 byte and why it cannot join.
func (ms *Manager) AnswerInvite(payload []byte, _ time.Duration, reply func([]byte)) {
	ms.Life.Go(func() {
		var q invitation
		err := json.Unmarshal(payload, &q)
		if err == nil {
			err = ms.checkLeaderAddress(q)
		}
		if err == nil {
			err = ms.accept(q)
		}
		var status []byte
		if err == nil {
			status, err = json.Marshal(ms.node.OwnStatus())
		}
		if err != nil {
			reply(append([]byte{1}, err.Error()...))
			return
		}
		reply(append([]byte{0}, status...))
	})
}

// accept records an invitation, or returns why it cannot. Only the first of two inviting clusters succeeds,
// because both would send their logs.
func (ms *Manager) accept(q invitation) error {
	if q.Unasked {
		return ms.acceptUnasked(q)
	}
	if q.RaftID == ms.replica.RaftID {
		return nil
	}
	of, err := q.lineage()
	if err != nil {
		return fmt.Errorf("%s: %w", ms.replica.RaftID, err)
	}
	ms.joining.mu.Lock()
	defer ms.joining.mu.Unlock()
	if !ms.replica.Empty() || ms.replica.Raft() != nil {
		return fmt.Errorf("%s already has cluster data: stop it, move its data directory away, and start it with --peers or --join", ms.replica.RaftID)
	}
	if into := ms.joining.into.Load(); into != nil && *into != of {
		return fmt.Errorf("%s was invited into cluster %x, generation %d: restart it to join a different cluster", ms.replica.RaftID, into.Cluster, into.Generation)
	}
	if err := ms.joining.setLocked(intentOf(!q.Voter)); err != nil {
		return fmt.Errorf("%s: %w", ms.replica.RaftID, err)
	}
	ms.joining.leader = q.Leader
	if of.Cluster != [16]byte{} {
		ms.joining.into.Store(&of)
	}
	return nil
}

// checkPeerAddress says what is wrong with the peer address of a node that joins.
func (ms *Manager) checkPeerAddress(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	switch {
	case err != nil || host == "" || port == "" || port == "0":
		return fmt.Errorf("invalid peer address %q: expected host:port", addr)
	case !ms.Cfg.Insecure && ms.peers.Credentials() == nil && !env.IsLoopback(host):
		return fmt.Errorf("peer address %s is not a loopback address and the peer port has no TLS: start the members with --cluster-secret-file, or with --peer-insecure (peers.insecure = true) only on a trusted network", addr)
	}
	return nil
}
