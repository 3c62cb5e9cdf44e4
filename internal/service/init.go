package service

import (
	"errors"
	"io"
	"os"

	"limitd/internal/auth"
	"limitd/internal/service/admin"
)

// Upload is a backup that one connection sends for a new cluster. The zero value is empty.
type Upload struct{ file *os.File }

// Close discards what was sent.
func (up *Upload) Close() {
	if up.file != nil {
		up.file.Close()
		up.file = nil
	}
}

func (s *Service) founder(u *auth.User) (admin.Founder, error) {
	if err := u.AuthorizeAll(auth.MayAdmin); err != nil {
		return nil, err
	}
	node, ok := s.admin.(admin.Founder)
	if !ok && s.Status().Loading {
		return nil, errors.New("the node is restarting")
	}
	if !ok {
		return nil, errors.New("this server cannot be part of a cluster")
	}
	return node, nil
}

// AppendUpload adds a part to a backup, which may fill the disk up to limits.min_free_disk.
// An error discards the whole backup.
func (s *Service) AppendUpload(u *auth.User, up *Upload, part []byte) (err error) {
	defer func() {
		if err != nil {
			up.Close()
		}
	}()
	node, err := s.founder(u)
	if err != nil {
		return err
	}
	if s.Status().DiskLow {
		return errors.New("the node's disk is too full for the backup (limits.min_free_disk)")
	}
	if up.file == nil {
		if up.file, err = node.CreateUpload(); err != nil {
			return err
		}
	}
	_, err = up.file.Write(part)
	return err
}

// Init starts a cluster from an upload, or an empty one if from is nil. at is its cluster time, or 0 for the usual one.
func (s *Service) Init(u *auth.User, lost []string, from *Upload, at int64) (err error) {
	defer func() {
		if !errors.Is(err, admin.ErrNotNow) { // the command polls while nodes are missing
			s.Audit(u, "cluster init", err, "from_backup", from != nil)
		}
	}()
	node, err := s.founder(u)
	if err != nil {
		return err
	}
	var backup io.ReadSeeker
	if from != nil {
		if from.file == nil {
			return errors.New("no backup was sent on this connection, or it is empty")
		}
		backup = from.file
	}
	return node.Init(lost, backup, at)
}

// Recover begins the recovery of a cluster that has lost these voters. If lost is nil, it only returns the plan.
func (s *Service) Recover(u *auth.User, lost []string) (plan admin.RecoveryPlan, _ error) {
	node, err := s.founder(u)
	if err == nil {
		plan, err = node.Recover(lost)
	}
	if lost != nil {
		s.Audit(u, "cluster recover", err, "survivor", plan.Survivor, "lost", plan.Lost)
	}
	return plan, err
}
