package service

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"limitd/internal/auth"
	"limitd/internal/request"
)

// Each download holds a copy of the state on the node's disk.
const (
	maxDownloads = 2
	downloadIdle = 10 * time.Minute
)

// Backup is a verified snapshot that is being downloaded.
type Backup struct {
	Size int64

	file    *os.File
	idle    *time.Timer
	release func()
}

// OpenBackup takes a snapshot for download. The caller must close it.
func (s *Service) OpenBackup(u *auth.User) (_ *Backup, err error) {
	defer func() { s.Audit(u, "snapshot download", err) }()
	if err := u.AuthorizeAll(auth.MayAdmin); err != nil {
		return nil, err
	}
	node, ok := s.admin.(interface{ OpenBackup() (*os.File, error) })
	if !ok {
		return nil, errors.New("this server cannot send backups")
	}
	b := &Backup{}
	b.release = sync.OnceFunc(func() {
		b.file.Close()
		s.downloads.Add(-1)
	})
	defer func() {
		if err != nil {
			b.release()
		}
	}()
	if s.downloads.Add(1) > maxDownloads {
		return nil, fmt.Errorf("%d backups are already being downloaded: retry later, or use another node", maxDownloads)
	}
	if b.file, err = node.OpenBackup(); err != nil {
		return nil, err
	}
	info, err := b.file.Stat()
	if err != nil {
		return nil, err
	}
	b.Size, b.idle = info.Size(), time.AfterFunc(downloadIdle, b.release)
	return b, nil
}

func (b *Backup) Read(p []byte) (int, error) {
	if !b.idle.Reset(downloadIdle) {
		return 0, fmt.Errorf("the backup was discarded after %v without a read", downloadIdle)
	}
	return b.file.Read(p)
}

// Close frees the backup's disk space.
func (b *Backup) Close() {
	b.idle.Stop()
	b.release()
}

// ConfirmBackup records that this cluster's backup of a cluster time is stored safely.
func (s *Service) ConfirmBackup(u *auth.User, taken int64) error {
	_, err := s.Run(u, command(&request.ConfirmBackup{Time: taken}))
	return err
}

// LastBackup returns the cluster time of the newest confirmed backup that this node knows, or 0.
func (s *Service) LastBackup() int64 {
	if s.full == nil {
		return 0
	}
	return s.full.LastBackup()
}
