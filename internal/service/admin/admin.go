// Package admin defines what front ends can see and change of the cluster.
package admin

import (
	"errors"
	"io"
	"os"
	"time"
)

// Status is what INFO, ROLE, TIME, RL.TIME and RL.CLUSTER STATUS show of the
// cluster, as this node knows it.
type Status struct {
	ID, RaftID           string
	LeaderID, LeaderAddr string // empty: none known
	Role                 string // leader, follower, candidate, spare, nonvoter; before it is a member: waiting, joining; afterwards: none
	ClusterID            string
	Generation           uint64
	Source               string // ID of the cluster from whose backup this one was restored, or ""
	Term                 uint64
	Commit, Applied      uint64 // Raft indexes
	Last                 uint64 // Raft index of the last batch that took effect
	Time                 int64  // cluster time, ns; an estimate on a follower
	Offset               int64  // calendar offset, ns: a date is Time + Offset
	WallOffset           int64  // cluster time minus this node's wall clock, ns
	Voters               int
	DiskFree             int64         // bytes
	Lag                  time.Duration // at most how old the applied state is; negative: unknown
	DiskLow              bool          // its disk, or the disks of too many voters, have little space left: a leader refuses charges
	WritesEntry          uint8         // newest version of the log's entries that all members read
	Ready                bool          // this node answers
	Loading              bool          // the state is still being loaded

	Saving     bool          // a snapshot is being written
	Saved      time.Time     // wall clock at the end of the last one; zero: none since the start
	SaveTook   time.Duration // the last one, written or not
	SaveFailed bool          // it was not written
	Unsaved    int           // records that changed since the last one began

	Drift          time.Duration // the date minus the voters' median wall clock
	DriftKnown     bool          // false without a leader or recent readings from a quorum
	ZoneData       string        // version of this node's time zone data
	ZoneMismatches int           // members with other zone data

	WasReady    bool   // it has been ready, with enough disk space, since it started
	Waiting     string // with --discover: why it is in no cluster yet
	Alone       bool   // with --discover: it has been the only member since it started
	KeepsVoters int    // how many voters the leader keeps; 0: it does not

	CriticalZone string // a zone whose failure would take the quorum with it, or ""
	ConfigIndex  uint64 // of the newest membership that it knows

	WantsVote  bool   // it joins as a voter, and has no vote yet
	Applicants string // the nodes that have asked it in the last 10 s to add them as voters, separated by spaces
	Conflicts  string // nodes with another history that were heard lately, as RAFT_ID@[CLIENT_ADDRESS], separated by spaces

	PeerCertExpiry time.Time // zero without a peer certificate file

	LogStore     string        // that keeps the log: bolt or wal
	LogWrites    uint64        // synced writes of log, term and vote since the start
	LogWriteP99  time.Duration // upper bound, of those
	BoundedClock uint64        // leaderships here whose clock was too far ahead to be believed

	FastElections uint64 // elections that this node started because the leader refused connections

	SilenceElections uint64        // elections that this node started because the leader was silent
	SilenceTimeout   time.Duration // including the backoff; 0: turned off
	LongestSilence   time.Duration // of a leader that was then heard again

	Leaderless    time.Duration // for how long it has had no leader that could decide its calls
	SlowTransfers uint64        // times that it has handed over because it was slow

	LeaderAge      time.Duration // since the leader took over, by that leader's own account
	LeaderAgeKnown bool          // false without a read lease, or if the leader has not said
}

// NodeInfo is one row of RL.CLUSTER NODES.
type NodeInfo struct {
	ID, RaftID, Resp, Peer string
	Role                   string // leader, voter, spare, nonvoter; none: listed, and no member
	ContactMS              int64
	Applied                uint64
	Version                string
	DiskLow                bool // its own disk
	DataLost               bool // an empty node with its name answers at its peer address
	Zone                   string
}

// HashPoint is one pair of RL.HASH: the chain hash over the entries up to Index.
type HashPoint struct{ Index, Hash uint64 }

// Clock is an [Admin] whose time may be moved by hand.
type Clock interface{ Advance(time.Duration) error }

// MaxAdvance bounds the sum of the steps of a [Clock].
const MaxAdvance = 50 * 365 * 24 * time.Hour // limits work until 2116

// ErrNoManualClock refuses to move a real clock.
var ErrNoManualClock = errors.New("only the clock of `limitd dev --clock manual` can be advanced")

// Founder is an [Admin] that can start or recover a cluster.
type Founder interface {
	CreateUpload() (*os.File, error) // for a backup; it disappears when it is closed
	// Init starts an empty cluster if backup is nil. It does not wait for the addresses in lost. The error
	// may be ErrNotNow or ErrClusterExists.
	Init(lost []string, backup io.ReadSeeker, at int64) error
	// Recover only makes the plan if lost is nil.
	Recover(lost []string) (RecoveryPlan, error)
}

// RecoveryPlan is cluster.RecoveryPlan, and what a restore would give instead.
type RecoveryPlan struct {
	Survivor                             string
	Generation                           uint64
	Rejoining, Lost, LostVoters, Emptied []string
	LostAddresses, LostZones             []string
	SurvivorAddress, SurvivorZone        string
	Changed                              time.Time
	Backup                               NewestBackup
}

// Newest says which has the most recent data: "survivor", "backup" or "unknown".
func (p RecoveryPlan) Newest() string {
	switch {
	case p.Backup.Taken.IsZero():
		return "unknown"
	case p.Backup.Newer:
		return "backup"
	}
	return "survivor"
}

// NewestBackup is a cluster's newest backup in the bucket of --backup-to.
type NewestBackup struct {
	Prefix string    // the URL; "": no bucket was asked
	Error  string    // why the bucket could not be read
	Taken  time.Time // zero: none was found
	Newer  bool      // it has entries that the survivor lacks
}

// ErrClusterExists is why [Founder.Init] changes nothing.
var ErrClusterExists = errors.New("a cluster already exists")

// Admin is what front ends need of the node.
type Admin interface {
	Status() Status
	Nodes() []NodeInfo
	Change(Change) error // nil: it is committed, or was so already
	Hashes() []HashPoint // the newest applied index last
	SaveSnapshot() (path string, err error)
}
