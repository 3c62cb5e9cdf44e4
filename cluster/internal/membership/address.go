package membership

import (
	"fmt"
	"net"
	"strings"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
	"limitd/cluster/internal/replica"
)

// localOnly reports whether dialing addr always reaches the dialer's own machine.
func localOnly(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return env.IsLoopback(host) || env.IsWildcard(addr)
}

// unparked removes the leading zeros that vacate has put in a port.
func unparked(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, strings.TrimLeft(port, "0"))
}

// needsNewAddress reports whether this node should register its advertised address by itself.
// Other differences are left to the operator, since the registered address may be a proxy's.
func (ms *Manager) needsNewAddress(c replica.Configuration) bool {
	own := ms.Self().Peer
	s, ok := replica.FindServer(c.Servers, ms.replica.RaftID)
	return ok && string(s.Address) != own && (ms.Cfg.AutoJoin || localOnly(string(s.Address)) && !localOnly(own) || ms.peers.FoundHere() || unparked(string(s.Address)) != string(s.Address))
}

// registerAddress keeps the cluster's address for this node up to date, until Close.
func (ms *Manager) registerAddress() {
	for range ms.Life.Ticks(env.CheckEvery) {
		newest, _ := ms.replica.NewestConfiguration()
		if ms.replica.Raft() == nil || !ms.needsNewAddress(newest) {
			continue
		}
		if s, _ := replica.FindServer(newest.Servers, ms.replica.RaftID); ms.twinAt(string(s.Address)) {
			ms.Life.Fatal(fmt.Errorf("%s is already running at %s, so the data directory %s is a copy: start this node with an empty one", s.ID, s.Address, ms.Cfg.DataDir))
			return
		}
		c := reconfig.Change{Op: reconfig.ChangeJoin, ID: ms.replica.RaftID, Peer: ms.Self().Peer}
		var err error
		if leader, addr := ms.peers.LeaderByHearsay(); leader != "" && !ms.peers.LeaderKnown() {
			err = sendChange(ms.peers.Port.Call, string(leader), addr, c, attemptTime) // it cannot reach this node yet
		} else {
			err = ms.order(c, attemptTime)
		}
		if err == nil {
			ms.Log.Info("registered new peer address", "peer", c.Peer)
		}
	}
}

// twinAt reports whether another process answers at addr with this node's Raft ID.
func (ms *Manager) twinAt(addr string) bool {
	reply, _ := ms.peers.Port.CallAsGuest(addr, peer.KindStatus, nil, pollTimeout)
	s, err := peerview.ParseStatus(reply)
	return err == nil && s.RaftID == ms.replica.RaftID && s.Resp != ms.Self().Resp
}

// checkLeaderAddress refuses an invitation from another machine whose leader has a loopback
// or wildcard address. This node would get the log but could never forward a call.
func (ms *Manager) checkLeaderAddress(q invitation) error {
	if q.RaftID != "" || !localOnly(q.Leader) || localOnly(ms.Self().Peer) {
		return nil
	}
	if s, err := peerview.AskAnyone(ms.peers.Port, q.Leader, pollTimeout); err != nil || s.ClusterID != q.ClusterID {
		return fmt.Errorf("the leader advertises %s, which other machines cannot reach: restart it with --advertise HOST", q.Leader)
	}
	return nil
}
