package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"time"

	"limitd/cluster"
	"limitd/internal/backup"
	"limitd/internal/service/admin"
)

var _ admin.Admin = nodeAdmin{}

// nodeAdmin adapts a cluster node to [admin.Admin].
type nodeAdmin struct {
	node    *cluster.Node
	change  func(cluster.Change) error
	loading func() bool
	bucket  *backup.Bucket // nil: none
}

func (a nodeAdmin) Status() admin.Status {
	s := a.node.Status()
	return admin.Status{
		ID:         s.ID,
		RaftID:     s.RaftID,
		LeaderID:   s.LeaderID,
		LeaderAddr: s.LeaderResp,
		Role:       s.Role,
		ClusterID:  s.ClusterID,
		Generation: s.Generation,
		Source:     s.Source,
		Term:       s.Term,
		Commit:     s.Commit,
		Applied:    s.Applied,
		Last:       s.Last,
		Time:       s.Time,
		Offset:     s.Offset,
		WallOffset: s.WallOffset,
		Voters:     s.Voters,
		DiskFree:   s.DiskFree,
		DiskLow:    s.DiskLow,
		Ready:      s.Ready,
		Lag:        s.Lag,
		Loading:    a.loading(),

		Saving:     s.Saves.Running,
		Saved:      s.Saves.Saved,
		SaveTook:   s.Saves.Took,
		SaveFailed: s.Saves.Failed,
		Unsaved:    s.Unsaved,

		WritesEntry:  s.WritesEntry,
		LogStore:     s.LogStore,
		LogWrites:    s.LogWrites,
		LogWriteP99:  s.LogWriteP99,
		BoundedClock: s.BoundedClock,

		FastElections: s.FastElections,
		SlowTransfers: s.SlowTransfers,
		Leaderless:    s.Leaderless,

		LeaderAge:      s.LeaderAge,
		LeaderAgeKnown: s.LeaderAgeKnown,

		SilenceElections: s.SilenceElections, SilenceTimeout: s.SilenceTimeout, LongestSilence: s.LongestSilence,

		PeerCertExpiry: s.PeerCertExpiry,
		WasReady:       s.WasReady,
		Waiting:        s.Waiting,
		Alone:          s.Alone,
		KeepsVoters:    s.KeepsVoters,
		CriticalZone:   s.CriticalZone,
		ConfigIndex:    s.ConfigIndex,
		WantsVote:      s.WantsVote,
		Applicants:     s.Applicants,
		Conflicts:      s.Conflicts,

		Drift:          s.Drift,
		DriftKnown:     s.DriftKnown,
		ZoneData:       s.ZoneData,
		ZoneMismatches: s.ZoneMismatches,
	}
}

func (a nodeAdmin) Nodes() []admin.NodeInfo {
	nodes := a.node.Nodes()
	out := make([]admin.NodeInfo, len(nodes))
	for i, n := range nodes {
		out[i] = admin.NodeInfo(n)
	}
	return out
}

func (a nodeAdmin) Hashes() []admin.HashPoint {
	points := a.node.Hashes()
	out := make([]admin.HashPoint, len(points))
	for i, p := range points {
		out[i] = admin.HashPoint(p)
	}
	return out
}

func (a nodeAdmin) Change(c admin.Change) error {
	err := a.change(cluster.Change{
		Op:       cluster.ChangeOp(c.Op),
		ID:       c.ID,
		Peer:     c.Peer,
		NonVoter: c.NonVoter,
		Force:    c.Force,
	})
	if errors.Is(err, cluster.ErrNotNow) {
		return notNow{err}
	}
	return err
}

func (a nodeAdmin) CreateUpload() (*os.File, error) { return a.node.CreateUpload() }

func (a nodeAdmin) Init(lost []string, from io.ReadSeeker, at int64) error {
	if a.loading() {
		return notNow{errors.New("the node is starting")}
	}
	o := cluster.InitOptions{Lost: lost, Backup: from, Time: at}
	if from == nil && a.bucket != nil {
		o.Guard = initGuard{ctx: context.Background(), bucket: a.bucket, raftID: a.node.Status().RaftID, operator: true}
	}
	err := a.node.InitWith(o)
	switch {
	case errors.Is(err, cluster.ErrClusterExists):
		return admin.ErrClusterExists
	case errors.Is(err, cluster.ErrNotNow):
		return notNow{err}
	}
	return err
}

func (a nodeAdmin) Recover(lost []string) (_ admin.RecoveryPlan, err error) {
	var plan cluster.RecoveryPlan
	switch {
	case a.loading():
		err = errors.New("the node is starting")
	case lost == nil:
		plan, err = a.node.PlanRecovery()
	default:
		plan, err = a.node.Recover(lost)
	}
	out := admin.RecoveryPlan{
		Survivor:        plan.Survivor,
		SurvivorAddress: plan.SurvivorAddress,
		SurvivorZone:    plan.SurvivorZone,
		Changed:         plan.Changed,
		Generation:      plan.Generation,
		Rejoining:       plan.Rejoining,
		Lost:            plan.Lost,
		LostAddresses:   plan.LostAddresses,
		LostZones:       plan.LostZones,
		LostVoters:      plan.LostVoters,
		Emptied:         plan.Emptied,
	}
	if err == nil && lost == nil && a.bucket != nil {
		out.Backup = a.newestBackup(plan)
	}
	return out, err
}

// planBucketTimeout bounds the wait for the bucket, from which a survivor may be cut off too.
const planBucketTimeout = 5 * time.Second

// newestBackup asks the bucket, because a survivor's own record of backups is as old as its data.
func (a nodeAdmin) newestBackup(plan cluster.RecoveryPlan) admin.NewestBackup {
	ctx, cancel := context.WithTimeout(context.Background(), planBucketTimeout)
	defer cancel()
	e, err := a.bucket.Newest(ctx, plan.ClusterID)
	if err != nil {
		return admin.NewestBackup{Prefix: a.bucket.String(), Error: err.Error()}
	}
	generation := plan.Generation - 1 // the survivor's
	order := cmp.Or(cmp.Compare(e.Generation, generation), cmp.Compare(e.Index, plan.LastIndex))
	return admin.NewestBackup{Prefix: a.bucket.String(), Taken: e.Taken, Newer: order > 0}
}

// notNow is an error that wraps cluster.ErrNotNow, as the wire knows it.
type notNow struct{ error }

func (notNow) Is(target error) bool { return target == admin.ErrNotNow }

func (a nodeAdmin) SaveSnapshot() (string, error) { return a.node.SaveSnapshot() }

func (a nodeAdmin) OpenBackup() (*os.File, error) { return a.node.OpenBackup() }
