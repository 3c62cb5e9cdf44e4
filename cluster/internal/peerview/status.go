package peerview

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/replica"
)

// maxStatus bounds an encoded Status.
const maxStatus = 64 << 10

// Status is what a node says of itself (peer.KindStatus). It travels as JSON:
// fields may be added, and a reader skips those that it does not know.
type Status struct {
	RaftID     string   `json:"raft_id"`
	ClusterID  string   `json:"cluster_id,omitempty"` // hex; "": none yet
	Generation uint64   `json:"generation,omitempty"` // of the cluster; 0: none yet
	Source     string   `json:"source,omitempty"`     // ID of the cluster from whose backup its cluster was restored
	Empty      bool     `json:"empty"`                // neither log nor snapshot holds anything
	Listed     []string `json:"listed"`               // node IDs in the order of its configuration file
	Resp       string   `json:"resp"`                 // its address for clients

	ConfigIndex     uint64   `json:"config_index,omitempty"`     // of the newest configuration that it knows
	ConfigCommitted bool     `json:"config_committed,omitempty"` // that one is committed for certain
	Servers         []Server `json:"servers,omitempty"`          // that configuration; empty: none
	WantsVote       bool     `json:"wants_vote,omitempty"`       // it joins as a voter and has no vote yet
	Leads           bool     `json:"leads,omitempty"`            // it may decide
	Current         bool     `json:"current,omitempty"`          // it leads, or has applied what the leader committed a moment ago

	LedTerm uint64        `json:"led_term,omitempty"` // the term in which it leads; 0: it does not lead, or does not say
	LedFor  time.Duration `json:"led_for,omitempty"`  // since it took over in that term, ns

	Peer       string `json:"peer,omitempty"`        // the peer address that it advertises
	Voters     int    `json:"voters,omitempty"`      // its Config.Voters
	NonVoter   bool   `json:"non_voter,omitempty"`   // its Config.NonVoter
	Stopping   bool   `json:"stopping,omitempty"`    // it has begun an orderly stop
	Overdue    bool   `json:"overdue,omitempty"`     // see votes.Member
	SawCluster bool   `json:"saw_cluster,omitempty"` // it is empty, and has heard of a cluster

	Seeks []string `json:"seeks,omitempty"` // the addresses of its Config.Discover, while a leader may invite it unasked

	Zone        string `json:"zone,omitempty"`         // its Config.Zone
	KeepsVoters *int   `json:"keeps_voters,omitempty"` // from the leader: how many voters it keeps

	Stranded  *time.Duration `json:"stranded,omitempty"`  // for how long it has known no leader, ns; nil from 0.6.0
	LastTerm  uint64         `json:"last_term,omitempty"` // of its last entry, once it is stranded for RecoverAfter
	LastIndex uint64         `json:"last_index,omitempty"`
	Changed   int64          `json:"changed,omitempty"` // the cluster's date at the last entry that it has applied, unix ns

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
	Lost         *LeaderLoss `json:"lost,omitempty"`

	DetectsSilence bool  `json:"detects_silence,omitempty"` // it answers pings, and watches its leader for silence
	Started        int64 `json:"started,omitempty"`         // wall clock at the start of its process, unix ns

	SyncTime   time.Duration `json:"sync_time,omitempty"`   // of its recent writes, ns; 0: it does not say
	Slow       bool          `json:"slow,omitempty"`        // other successors are to be preferred
	SlowLeader string        `json:"slow_leader,omitempty"` // Raft ID of its leader, if that answers pings much later than a majority
	CPULimit   float64       `json:"cpu_limit,omitempty"`   // in cores: its quota, or else the machine's; 0: it does not say

	Undialable []string      `json:"undialable,omitempty"` // Raft IDs of the members that it cannot connect to
	Moved      replica.Moves `json:"moved,omitempty"`      // where it has found members that are not at their registered address
}

// Server is a member in raft's configuration.
type Server struct {
	RaftID string `json:"raft_id"`
	Peer   string `json:"peer"`
	Voter  bool   `json:"voter"`
	Zone   string `json:"zone,omitempty"` // only beside Status.LastTerm
}

// SetConfiguration stores a configuration in the status.
func (s *Status) SetConfiguration(c replica.Configuration, committed bool) {
	s.ConfigIndex, s.ConfigCommitted, s.Servers = c.Index, committed, nil
	for _, sv := range c.Servers {
		s.Servers = append(s.Servers, Server{RaftID: string(sv.ID), Peer: string(sv.Address), Voter: sv.Suffrage == raft.Voter})
	}
}

// Configuration returns Servers in Raft's types.
func (s *Status) Configuration() []raft.Server {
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

// IsFinal reports whether the configuration cannot be rolled back: it is committed, or the cluster's first.
func (s *Status) IsFinal() bool { return s.ConfigCommitted || s.ConfigIndex <= 1 }

// NewerThan compares configurations, first by IsFinal and then by index. o may be nil.
func (s *Status) NewerThan(o *Status) bool {
	if o == nil || s.IsFinal() != o.IsFinal() {
		return o == nil || s.IsFinal()
	}
	return s.ConfigIndex > o.ConfigIndex
}

// Lists says whether raftID is in its configuration, or else which member has the
// same node ID.
func (s *Status) Lists(raftID string) (ok bool, other string) {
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

// SetLineage stores a cluster ID and generation in the status.
func (s *Status) SetLineage(of peer.Identity) {
	s.ClusterID, s.Generation = ClusterIDText(of.Cluster), of.Generation
}

// ClusterIDText is a cluster ID in hex, or "" for none.
func ClusterIDText(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// IsOf reports whether the node belongs to a cluster and generation.
func (s *Status) IsOf(of peer.Identity) bool {
	return of.Cluster != [16]byte{} && s.ClusterID == hex.EncodeToString(of.Cluster[:]) && s.Generation == of.Generation
}

// AnswerStatus is the handler of peer.KindStatus. status must not block.
func AnswerStatus(status func() Status) peer.Handler {
	return func(_ []byte, _ time.Duration, reply func([]byte)) {
		b, err := json.Marshal(status())
		if err != nil || len(b) > maxStatus {
			b = nil
		}
		reply(b)
	}
}

// ParseStatus decodes and validates a status.
func ParseStatus(b []byte) (s Status, err error) {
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
			return Status{}, fmt.Errorf("peer status has invalid Raft ID %.40q", id)
		}
	}
	return s, nil
}

// AskStatus asks the member at addr for its status. The error says why there is
// none; a refused handshake is a *peer.Refusal.
func AskStatus(p *peer.Port, addr string, timeout time.Duration) (Status, error) {
	return statusReply(p.Ask(addr, peer.KindStatus, timeout))
}

// AskAnyone is like AskStatus, but accepts any node of the cluster at addr. After a long absence, a member's
// address may belong to another node, which knows what has changed.
func AskAnyone(p *peer.Port, addr string, timeout time.Duration) (Status, error) {
	return statusReply(p.AskAnyone(addr, peer.KindStatus, timeout))
}

func statusReply(b []byte, err error) (Status, error) {
	if err != nil {
		return Status{}, err
	}
	return ParseStatus(b)
}

// Answer is the result of asking one node for its status.
type Answer struct {
	Member env.Member
	Status *Status
	Err    error
}

// LeaderLoss is the part of a node's status that reports a dead leader.
type LeaderLoss struct {
	Term      uint64 `json:"term"`
	LastIndex uint64 `json:"last_index"`
	Resting   bool   `json:"resting,omitempty"`  // the rate limit keeps it from standing
	Standing  bool   `json:"standing,omitempty"` // it has started the election
}

// NodeID returns the name in RaftID.
func (s *Status) NodeID() string { return datadir.NodeID(s.RaftID) }

// WantsVoteAt reports whether the node wants a vote although it knows the configuration at index. A node that is
// further behind may not know yet that it was promoted and then demoted.
func (s *Status) WantsVoteAt(index uint64) bool {
	return s.WantsVote && s.ConfigCommitted && s.ConfigIndex >= index
}

// AskAsStranger asks all addresses at once, and delivers one answer for each.
func AskAsStranger(ctx context.Context, port peer.Stranger, addrs []string, timeout time.Duration) <-chan Answer {
	answers := make(chan Answer, len(addrs))
	for _, addr := range addrs {
		go func() {
			a := Answer{Member: env.Member{Peer: addr}}
			s, err := statusReply(port.AskAsStranger(ctx, addr, peer.KindStatus, timeout))
			a.Err = err
			if err == nil {
				a.Status = &s
			}
			answers <- a
		}()
	}
	return answers
}
