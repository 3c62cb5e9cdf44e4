package link

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/base/shards"
	"limitd/internal/wire"
)

// Probe is the command RL.PROBE.
const Probe = "*1\r\n$8\r\nRL.PROBE\r\n"

const (
	// Version is the newest version of the protocol. Version 3 adds [Gauges], [Traits], [SayBusy] and [StandIn] to FirstLinked.
	Version = 4
	// FirstAbandoning is the first version that has [Returned].
	FirstAbandoning = 4
	// FirstLinked is the first version that has RL.LINK.
	FirstLinked = 2
)

// ProcessBytes is how many bytes of the ID all ports of a proxy share. The last one keeps their sessions apart.
const ProcessBytes = 15

// Proxy is what a proxy tells a node of itself. The functions are nil unless it serves cluster clients.
type Proxy struct {
	ID     [16]byte
	Front  func() string // says where it listens
	Traits func() Traits
}

// Traits are what limitd shard must know of a proxy. They cover all its ports, and are never cleared.
type Traits uint8

const (
	Sharded       Traits = 1 << iota // it runs with --sharded
	HadCalls                         // a leader has decided one of its batches
	AskedForSlots                    // one of its clients has, and so is a cluster client
)

// For leaves out what a node is not known to accept.
func (p Proxy) For(node Status) Proxy {
	if !node.Extended {
		p.Traits = nil
	}
	return p
}

// AppendLink encodes RL.LINK version proxy roster front [traits]. The roster may be nil.
func AppendLink(dst []byte, proxy Proxy, roster Roster) []byte {
	arity, front := 5, ""
	if proxy.Front != nil {
		front = proxy.Front()
	}
	if proxy.Traits != nil {
		arity++
	}
	dst = redcon.AppendBulkString(redcon.AppendArray(dst, arity), "RL.LINK")
	dst = redcon.AppendBulkInt(dst, Version)
	dst = redcon.AppendBulk(redcon.AppendBulk(dst, proxy.ID[:]), roster)
	dst = redcon.AppendBulkString(dst, front)
	if proxy.Traits != nil {
		dst = redcon.AppendBulkInt(dst, int64(proxy.Traits()))
	}
	return dst
}

// Listed is a proxy in the reply to RL.SHARD PROXIES.
type Listed struct {
	ID      string `json:"id"` // the same at all shards, from version 3
	IP      string `json:"ip"`
	Front   string `json:"front"` // its first port, or "" if it serves no cluster clients
	Version int64  `json:"version"`
	Traits  Traits `json:"traits"`
}

// ProbePeriod is the longest time between two probes of a proxy that runs.
const ProbePeriod = 6 * time.Second

// LongestHold is how long a node may delay its answer to a probe while it expects an election. Proxies of
// all releases wait twice as long.
const LongestHold = 150 * time.Millisecond

// SessionID names a session within its proxy. Later sessions have higher IDs.
type SessionID uint64

// maxSeats is as many seats as the largest roster has bits.
const maxSeats = 8 * MaxBatch

// NewSessionID returns the ID of a proxy's nth session. Its seat is a small number that no other
// open session of the proxy has.
func NewSessionID(n uint64, seat int) SessionID { return SessionID(n*maxSeats + uint64(seat)) }

// Seat returns the session's seat.
func (id SessionID) Seat() int { return int(id % maxSeats) }

// Roster is the set of the seats whose sessions use a node.
type Roster []byte

// NewRoster returns an empty roster for that many seats.
func NewRoster(seats int) Roster { return make(Roster, seats/8+1) }

// Add adds a seat.
func (r Roster) Add(seat int) { r[seat/8] |= 1 << (seat % 8) }

// Has reports whether the roster has a seat.
func (r Roster) Has(seat int) bool { return seat/8 < len(r) && r[seat/8]&(1<<(seat%8)) != 0 }

// Role is what a node can do for a client.
type Role int

const (
	Leaderless Role = iota // it knows no leader, or is still loading
	Follower
	Leader
)

// History is one line of a cluster's state. A recovery raises the generation, and a restore makes a new ID.
type History struct {
	Cluster    string
	Generation uint64
}

// Known is false for a node that has not joined, and for one of a release that does not report its history.
func (h History) Known() bool { return h.Cluster != "" }

func (h History) String() string { return fmt.Sprintf("%s/%d", h.Cluster, h.Generation) }

// ParseHistory undoes String.
func ParseHistory(text string) History {
	cluster, digits, _ := strings.Cut(text, "/")
	generation, _ := strconv.ParseUint(digits, 10, 64)
	return History{cluster, generation}
}

// Status is the reply to RL.LINK or RL.PROBE.
type Status struct {
	Role     Role
	Term     uint64
	Numbered bool // the cluster's feature level has numbered batches
	Older    bool // the node is of a release that knows neither command

	// Only RL.LINK gives these.
	Extended bool   // the node knows version 3
	Process  string // differs for each node, and for each of its starts
	Node     string // the node's ID
	History  History
	Source   string // the cluster from whose backup this one was restored, or ""

	Switches string        // the record of the mirror's switches, or ""
	Shards   *shards.State // the last map that the connection has carried, or nil

	Gauges
}

// Gauges are the part of a status that changes all the time. They are zero before version 3.
type Gauges struct {
	Outage  time.Duration // for how long the node has had no working leader
	Proxies int           // that are linked to it
}

// Linked reports whether the node knows RL.LINK and RL.RUN.
func (s Status) Linked() bool { return s.Process != "" }

// Append encodes the reply to RL.PROBE.
func (s Status) Append(dst []byte) []byte { return s.appendRole(append(dst, "*3\r\n"...)) }

func (s Status) appendRole(dst []byte) []byte {
	dst = wire.AppendInt(dst, int64(s.Role))
	dst = wire.AppendInt(dst, int64(s.Term))
	return appendBool(dst, s.Numbered)
}

// The reply to RL.LINK has linkedFields, and from version 3 also gaugeFields.
const linkedFields, gaugeFields = 11, 2

// MaxKilled is the most sessions that one reply to RL.LINK names.
const MaxKilled = 4096

// AppendLinked encodes the reply to RL.LINK, with the sessions whose clients the proxy must disconnect. newMap is
// the record of the shard map, unless the connection has already carried it.
func (s Status) AppendLinked(dst []byte, version int64, newMap string, killed []SessionID) []byte {
	fields := linkedFields
	if version > FirstLinked {
		fields += gaugeFields
	}
	dst = s.appendRole(redcon.AppendArray(dst, fields))
	dst = wire.AppendInt(dst, int64(s.History.Generation))
	for _, text := range [...]string{s.History.Cluster, s.Source, s.Node, s.Process, s.Switches, newMap} {
		dst = redcon.AppendBulkString(dst, text)
	}
	var ids []byte
	for _, id := range killed {
		ids = binary.AppendUvarint(ids, uint64(id))
	}
	dst = redcon.AppendBulk(dst, ids)
	if fields > linkedFields {
		dst = wire.AppendInt(dst, s.Outage.Milliseconds())
		dst = wire.AppendInt(dst, int64(s.Proxies))
	}
	return dst
}
