package cluster

import (
	"context"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/formats"
	"limitd/cluster/internal/membership"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
)

// These types are documented where they are defined, as in `go doc ./cluster/internal/env Config`.
type (
	Config       = env.Config              // of a node
	Member       = env.Member              // a node as Config lists it
	Clock        = env.Clock               // replaces the machine's clocks
	Network      = env.Network             // replaces TCP between nodes
	NodeInfo     = peerview.NodeInfo       // one row of RL.CLUSTER NODES
	Change       = reconfig.Change         // of the members or the leader
	ChangeOp     = reconfig.ChangeOp       // what a Change does
	Restart      = reconfig.Restart        // a node's request to be closed and opened again
	InitOptions  = membership.InitOptions  // of Node.InitWith
	RecoveryPlan = membership.RecoveryPlan // what Node.Recover would do
	FormerMember = membership.FormerMember // what answers at an address before a recovery
)

// The values of [ChangeOp].
const (
	ChangeJoin     = reconfig.ChangeJoin
	ChangePromote  = reconfig.ChangePromote
	ChangeDemote   = reconfig.ChangeDemote
	ChangeRemove   = reconfig.ChangeRemove
	ChangeLeave    = reconfig.ChangeLeave
	ChangeTransfer = reconfig.ChangeTransfer
)

const (
	DefaultStopTimeout = env.DefaultStopTimeout // the default of Config.StopTimeout
	MaxVoters          = membership.MaxVoters   // the largest Config.Voters
)

// Errors about the membership wrap these.
var (
	ErrNotNow        = reconfig.ErrNotNow          // the same change may succeed later
	ErrRemoved       = membership.ErrRemoved       // this node is no longer a member
	ErrJoinRefused   = membership.ErrJoinRefused   // Config.Join must not be retried
	ErrClusterExists = membership.ErrClusterExists // Node.Init has changed nothing
	ErrRestoredTwice = membership.ErrRestoredTwice // another node was restored or recovered from the same cluster
)

// CheckFeatureLevel returns an error unless a node can be held at level.
func CheckFeatureLevel(level int) error { return formats.CheckFeatureLevel(level) }

// AskFormerMembers asks the members that a stopped node knew, and those in cfg, whether they still serve.
func AskFormerMembers(ctx context.Context, s Survey, cfg Config) []FormerMember {
	return membership.AskFormerMembers(ctx, s, cfg)
}
