package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/base/logging"
	"limitd/internal/base/osutil"
	"limitd/internal/config"
)

const (
	// settleTime is how long a new leader waits with a backup, so that the calls of the failover come first.
	settleTime = 3 * time.Second
	// retryBackup is the longest pause after a failed backup.
	retryBackup = 30 * time.Second
	// leastFinalTime is what a final backup gets if the node has spent its stop timeout on waiting for a spare.
	leastFinalTime = 5 * time.Second
)

// keepBackingUp uploads backups while this node leads, until ctx ends.
func (s *server) keepBackingUp(ctx context.Context, cfg config.Backup) {
	every := time.Duration(cfg.Every)
	due := time.Now().Add(settleTime)
	for ; ctx.Err() == nil; osutil.Sleep(ctx, min(time.Until(due), time.Second)) {
		now := time.Now()
		if !s.node.Leading() {
			due = now.Add(settleTime)
		}
		if now.Before(due) {
			continue
		}
		due = now.Add(every)
		if err := s.backUp(ctx, time.Duration(cfg.Keep)); err != nil && ctx.Err() == nil {
			s.log.Error("backup failed", "error", err)
			due = time.Now().Add(min(every, retryBackup))
		}
	}
}

// backUp uploads and confirms one backup, and only then removes old ones.
func (s *server) backUp(ctx context.Context, keep time.Duration) error {
	began, st, term := time.Now(), s.node.Status(), s.node.LastTerm()
	if err := s.bucket.Mark(ctx, st.RaftID); err != nil {
		return err
	}
	file, err := s.node.OpenBackup()
	if err != nil {
		return err
	}
	defer file.Close()
	name, info, err := s.bucket.Upload(ctx, file, st.Source, term)
	if err != nil {
		return err
	}
	if st.WritesEntry >= fsm.VersionBatches { // a lower feature level has no record for it
		if err := s.svc.ConfirmBackup(auth.Anyone, info.Header.T); err != nil {
			return fmt.Errorf("confirm %s%s: %w", s.bucket, name, err)
		}
	}
	s.log.Info("uploaded a backup", "url", s.bucket.String()+name, "records", info.Records, "took", time.Since(began).Round(time.Millisecond))
	foreign, err := s.bucket.Prune(ctx, name, keep)
	if err != nil && ctx.Err() == nil {
		s.log.Warn("cannot remove old backups", "error", err)
	}
	if foreign.Name != "" {
		s.log.Error("another cluster writes backups to this prefix, so a restore could take its data; give each cluster its own --backup-to, and move the other's objects away",
			"cluster_id", st.ClusterID, "other_cluster_id", foreign.Cluster, "url", s.bucket.String()+foreign.Name)
	}
	return nil
}

// announceStop keeps a restore from choosing its backup while this node may yet upload a newer one. If the node does not
// stop promptly, it leaves a notice in the bucket, which end withdraws unless the stop has failed.
func (s *server) announceStop(deadline time.Time) (end func(error)) {
	notice := s.bucket.StopNotice(s.node.Status().RaftID, deadline.Add(leastFinalTime))
	ctx, cancel := context.WithCancel(context.Background())
	posted := make(chan bool)
	go func() {
		done := false
		for !done && osutil.Sleep(ctx, time.Second) {
			done = notice.Post(ctx) == nil
		}
		posted <- done
	}()
	return func(failure error) {
		cancel()
		if <-posted && failure == nil {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			notice.Withdraw(ctx) // otherwise it expires
		}
	}
}

// closeWithBackup closes a node that answers no more calls, and uploads all that its log has.
//
// A majority has each call before the answer. So if most voters do this, the backup with the
// highest term and index has all acknowledged calls, in whatever order the nodes stop.
func (s *server) closeWithBackup(deadline time.Time) error {
	source := s.node.Status().Source
	closed := s.node.Close()
	file, err := s.node.OpenFinalBackup()
	if err != nil {
		return errors.Join(closed, fmt.Errorf("the final backup failed: %w", err))
	}
	defer file.Close()
	ctx, cancel := context.WithTimeout(context.Background(), max(time.Until(deadline), leastFinalTime))
	defer cancel()
	for ; ctx.Err() == nil; osutil.Sleep(ctx, time.Second) {
		name, info, err := s.bucket.Upload(ctx, file, source, s.node.LastTerm())
		if err == nil {
			logging.Always(s.log, "uploaded a final backup", "url", s.bucket.String()+name, "records", info.Records)
			return closed
		}
		s.log.Error("backup failed", "error", err)
	}
	return errors.Join(closed, errors.New("the final backup did not succeed within --stop-timeout; this node's data directory may have the only copy of the last calls"))
}
