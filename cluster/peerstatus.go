package cluster

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
)

// maxStatus bounds an encoded peerStatus.
const maxStatus = 64 << 10

// peerStatus is what a node says of itself (peer.KindStatus). It travels as JSON:
// fields may be added, and a reader skips those that it does not know.
type peerStatus struct {
	RaftID     string   `json:"raft_id"`
	ClusterID  string   `json:"cluster_id,omitempty"` // hex; "": none yet
	Generation uint64   `json:"generation,omitempty"` // of the cluster; 0: none yet
	Source     string   `json:"source,omitempty"`     // ID of the cluster from whose backup its cluster was restored
	Empty      bool     `json:"empty"`                // neither log nor snapshot holds anything
	Listed     []string `json:"listed"`               // node ids in the order of its configuration file
	Resp       string   `json:"resp"`                 // its address for clients

	ConfigIndex     uint64       `json:"config_index,omitempty"`     // of the newest configuration that it knows
	ConfigCommitted bool         `json:"config_committed,omitempty"` // that one is committed for certain
	Servers         []peerServer `json:"servers,omitempty"`          // that configuration; empty: none
	WantsVote       bool         `json:"wants_vote,omitempty"`       // it joins as a voter and has no vote yet
	Leads           bool         `json:"leads,omitempty"`            // it may decide
	Current         bool         `json:"current,omitempty"`          // it leads, or has applied what the leader committed a moment ago

	Peer       string `json:"peer,omitempty"`        // the peer address that it advertises
	Voters     int    `json:"voters,omitempty"`      // its Config.Voters
	NonVoter   bool   `json:"non_voter,omitempty"`   // its Config.NonVoter
	Stopping   bool   `json:"stopping,omitempty"`    // it has begun an orderly stop
	Overdue    bool   `json:"overdue,omitempty"`     // see votes.Member
	SawCluster bool   `json:"saw_cluster,omitempty"` // it is empty, and has heard of a cluster

	Zone        string `json:"zone,omitempty"`         // its Config.Zone
	KeepsVoters *int   `json:"keeps_voters,omitempty"` // from the leader: how many voters it keeps

	Stranded  *time.Duration `json:"stranded,omitempty"`  // for how long it has known no leader, ns; nil from 0.6.0
	LastTerm  uint64         `json:"last_term,omitempty"` // of its last entry, once it is stranded for recoverAfter
	LastIndex uint64         `json:"last_index,omitempty"`

	Contested bool `json:"contested,omitempty"` // it has had a leader while it heard the rivals that it hears now

	Applied  uint64 `json:"applied"`
	Time     int64  `json:"time"` // cluster time of the applied state, ns
	Version  string `json:"version"`
	DiskFree int64  `json:"disk_free"` // bytes
	DiskLow  bool   `json:"disk_low"`
	Wall     int64  `json:"wall"` // wall clock, unix ns

	ReadsEntry  uint8 `json:"reads_entry"`  // newest version of the entry that it reads; 0: 1
	ReadsStream uint8 `json:"reads_stream"` // of the snapshot stream

	Endpoints map[string]string `json:"endpoints,omitempty"` // see Config.Endpoints

	Level    uint8  `json:"level,omitempty"`     // feature level that the cluster has adopted; 0: none
	ZoneData string `json:"zone_data,omitempty"` // version of its time zone data

	FastFailover bool        `json:"fast_failover,omitempty"` // it allows early elections
	Lost         *leaderLoss `json:"lost,omitempty"`

	DetectsSilence bool  `json:"detects_silence,omitempty"` // it answers pings, and watches its leader for silence
	Started        int64 `json:"started,omitempty"`         // wall clock at the start of its process, unix ns

	SyncTime   time.Duration `json:"sync_time,omitempty"`   // of its recent writes, ns; 0: it does not say
	Slow       bool          `json:"slow,omitempty"`        // other successors are to be preferred
	SlowLeader string        `json:"slow_leader,omitempty"` // Raft ID of its leader, if that answers pings much later than a majority

	Undialable []string `json:"undialable,omitempty"` // Raft IDs of the members that it cannot connect to
	Moved      moves    `json:"moved,omitempty"`      // where it has found members that are not at their registered address
}

// peerServer is a member in raft's configuration.
type peerServer struct {
	RaftID string `json:"raft_id"`
	Peer   string `json:"peer"`
	Voter  bool   `json:"voter"`
}

// setConfiguration notes a configuration.
func (s *peerStatus) setConfiguration(c indexedConfiguration, committed bool) {
	s.ConfigIndex, s.ConfigCommitted, s.Servers = c.index, committed, nil
	for _, sv := range c.servers {
		s.Servers = append(s.Servers, peerServer{RaftID: string(sv.ID), Peer: string(sv.Address), Voter: sv.Suffrage == raft.Voter})
	}
}

// configuration is what setConfiguration noted.
func (s *peerStatus) configuration() []raft.Server {
	var servers []raft.Server
	for _, sv := range s.Servers {
		suffrage := raft.Nonvoter
		if sv.Voter {
			suffrage = raft.Voter
		}
		servers = append(servers, raft.Server{Suffrage: suffrage, ID: raft.ServerID(sv.RaftID), Address: raft.ServerAddress(sv.Peer)})
	}
	return servers
}

// stands says that the configuration is not one that may still be taken back: it is
// committed, or the one that the cluster was founded with.
func (s *peerStatus) stands() bool { return s.ConfigCommitted || s.ConfigIndex <= 1 }

// newerThan says that its configuration tells more of the cluster than that of o.
func (s *peerStatus) newerThan(o *peerStatus) bool {
	if o == nil || s.stands() != o.stands() {
		return o == nil || s.stands()
	}
	return s.ConfigIndex > o.ConfigIndex
}

// lists says whether raftID is in its configuration, or else which member has the
// same node id.
func (s *peerStatus) lists(raftID string) (ok bool, other string) {
	for _, sv := range s.Servers {
		if sv.RaftID == raftID {
			return true, ""
		}
		if datadir.NodeID(sv.RaftID) == datadir.NodeID(raftID) {
			other = sv.RaftID
		}
	}
	return false, other
}

// setLineage notes what it belongs to; zeros: nothing yet.
func (s *peerStatus) setLineage(of peer.Identity) {
	s.ClusterID, s.Generation = clusterIDText(of.Cluster), of.Generation
}

// clusterIDText is a cluster ID in hex, or "" for none.
func clusterIDText(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// isOf says that it is of this generation of this cluster.
func (s *peerStatus) isOf(of peer.Identity) bool {
	return of.Cluster != [16]byte{} && s.ClusterID == hex.EncodeToString(of.Cluster[:]) && s.Generation == of.Generation
}

// answerStatus is the handler of peer.KindStatus. status must not block.
func answerStatus(status func() peerStatus) peer.Handler {
	return func(_ []byte, _ time.Duration, reply func([]byte)) {
		b, err := json.Marshal(status())
		if err != nil || len(b) > maxStatus {
			b = nil
		}
		reply(b)
	}
}

func parseStatus(b []byte) (s peerStatus, err error) {
	if len(b) > maxStatus {
		return s, fmt.Errorf("peer status has %d bytes, the limit is %d", len(b), maxStatus)
	}
	if err := json.Unmarshal(b, &s); err != nil {
		return s, fmt.Errorf("parse peer status: %w", err)
	}
	ids := []string{s.RaftID}
	for _, sv := range s.Servers {
		ids = append(ids, sv.RaftID)
	}
	for _, id := range ids {
		if datadir.NodeID(id) == "" || !datadir.ValidRaftID(id) {
			return peerStatus{}, fmt.Errorf("peer status has invalid Raft ID %.40q", id)
		}
	}
	return s, nil
}

// askStatus asks the member at addr for its status. The error says why there is
// none; a refused handshake is a *peer.Refusal.
func askStatus(p *peer.Port, addr string, timeout time.Duration) (peerStatus, error) {
	return statusReply(p.Ask(addr, peer.KindStatus, timeout))
}

// askAnyone is askStatus of whoever answers at addr: a node that was away may look
// for a member where there is another one now, which can tell what has become of both.
func askAnyone(p *peer.Port, addr string, timeout time.Duration) (peerStatus, error) {
	return statusReply(p.AskAnyone(addr, peer.KindStatus, timeout))
}

func statusReply(b []byte, err error) (peerStatus, error) {
	if err != nil {
		return peerStatus{}, err
	}
	return parseStatus(b)
}
