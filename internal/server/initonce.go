package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"limitd/cluster"
	"limitd/internal/backup"
	"limitd/internal/base/osutil"
)

// initGuard keeps a cluster that has lost every disk from coming back empty.
type initGuard struct {
	ctx      context.Context
	bucket   *backup.Bucket
	raftID   string
	operator bool // somebody has asked for an empty cluster, so only backups speak against it
}

func (g initGuard) Check() error {
	err := g.bucket.CheckUnused(g.ctx, g.raftID)
	switch {
	case g.operator && errors.Is(err, backup.ErrUsed):
		return nil
	case err == nil, errors.Is(err, backup.ErrUsed), errors.Is(err, backup.ErrHasBackups):
		return err
	}
	return fmt.Errorf("no empty cluster is started, because there may be backups: %w", err)
}

func (g initGuard) Claim() error {
	if g.operator {
		return g.bucket.Mark(g.ctx, g.raftID)
	}
	return g.bucket.Claim(g.ctx, g.raftID)
}

// markOnceMember writes a missing marker. The leader does too, but during an upgrade it may be of a release without backups.
func (s *server) markOnceMember(ctx context.Context) {
	for pause := time.Second; osutil.Sleep(ctx, pause); {
		if st := s.node.Status(); st.ClusterID != "" {
			if s.bucket.Mark(ctx, st.RaftID) == nil {
				return
			}
			pause = retryBackup
		}
	}
}

// initOnce tries to start an empty cluster, until this node is in a cluster or ctx ends.
func (s *server) initOnce(ctx context.Context) {
	guard := initGuard{ctx: ctx, bucket: s.bucket, raftID: s.node.Status().RaftID}
	reason, times := "", 0
	for ; ctx.Err() == nil && s.node.Status().Term == 0; osutil.Sleep(ctx, time.Second) {
		// InitWith checks too, but would hold up a join or a restore while the bucket hangs.
		err := guard.Check()
		if err == nil {
			err = s.node.InitWith(cluster.InitOptions{Guard: guard})
		}
		if err == nil || errors.Is(err, cluster.ErrClusterExists) {
			return
		}
		joining := !strings.HasPrefix(s.node.Status().Waiting, "no cluster was found")
		if joining || err.Error() != reason {
			reason, times = err.Error(), 0
		}
		times++
		if times == 3 { // in a normal start, another founder causes brief refusals
			s.log.Warn("--init-once starts no cluster now", "reason", err)
		}
	}
}
