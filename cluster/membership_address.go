package cluster

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"limitd/cluster/internal/peer"
)

func isWildcard(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return host == "" || net.ParseIP(host).IsUnspecified()
}

// localOnly reports whether dialing addr always reaches the dialer's own machine.
func localOnly(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	return isLoopback(host) || isWildcard(addr)
}

// unparked removes the leading zeros that vacate has put in a port.
func unparked(addr string) string {
	host, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(host, strings.TrimLeft(port, "0"))
}

// needsNewAddress reports whether this node should register its advertised address by itself.
// Other differences are left to the operator, since the registered address may be a proxy's.
func (ms *membership) needsNewAddress(c indexedConfiguration) bool {
	own := ms.cfg.self().Peer
	s, ok := findServer(c.servers, ms.replica.raftID)
	return ok && string(s.Address) != own && (ms.cfg.AutoJoin || localOnly(string(s.Address)) && !localOnly(own) || ms.peers.foundHere() || unparked(string(s.Address)) != string(s.Address))
}

// registerAddress keeps the cluster's address for this node up to date, until Close.
func (ms *membership) registerAddress() {
	t := time.NewTicker(checkEvery)
	defer t.Stop()
	for {
		select {
		case <-ms.life.stopping:
			return
		case <-t.C:
		}
		newest, _ := ms.replica.newestConfiguration()
		if ms.replica.raft.Load() == nil || !ms.needsNewAddress(newest) {
			continue
		}
		if s, _ := findServer(newest.servers, ms.replica.raftID); ms.twinAt(string(s.Address)) {
			ms.life.fatal(fmt.Errorf("%s is already running at %s, so the data directory %s is a copy: start this node with an empty one", s.ID, s.Address, ms.cfg.DataDir))
			return
		}
		c := Change{Op: ChangeJoin, ID: ms.replica.raftID, Peer: ms.cfg.self().Peer}
		var err error
		if leader, addr := ms.peers.leaderByHearsay(); leader != "" && !ms.peers.leaderKnown() {
			err = sendChange(ms.peers.port.Call, string(leader), addr, c, attemptTime) // it cannot reach this node yet
		} else {
			err = ms.order(c, attemptTime)
		}
		if err == nil {
			ms.log.Info("registered new peer address", "peer", c.Peer)
		}
	}
}

// twinAt reports whether another process answers at addr with this node's Raft ID.
func (ms *membership) twinAt(addr string) bool {
	reply, _ := ms.peers.port.CallAsGuest(addr, peer.KindStatus, nil, pollTimeout)
	s, err := parseStatus(reply)
	return err == nil && s.RaftID == ms.replica.raftID && s.Resp != ms.cfg.self().Resp
}

// checkLeaderAddress refuses an invitation from another machine whose leader has a loopback
// or wildcard address. This node would get the log but could never forward a call.
func (ms *membership) checkLeaderAddress(q invitation) error {
	if q.RaftID != "" || !localOnly(q.Leader) || localOnly(ms.cfg.self().Peer) {
		return nil
	}
	if s, err := askAnyone(ms.peers.port, q.Leader, pollTimeout); err != nil || s.ClusterID != q.ClusterID {
		return fmt.Errorf("the leader advertises %s, which other machines cannot reach: restart it with --advertise HOST", q.Leader)
	}
	return nil
}

// noteLeaderRoute records whether the leader's address led to the leader. Its entries arrive
// on connections that it dials, so they say nothing about forwarding.
func (pv *peerView) noteLeaderRoute(leader string, a bootAnswer) {
	if a.status != nil && a.status.RaftID == leader {
		pv.unroutable.Store("")
	} else if !errors.Is(a.err, peer.ErrNoAnswer) { // a slow leader is still reachable
		pv.unroutable.Store(leader)
	}
}
