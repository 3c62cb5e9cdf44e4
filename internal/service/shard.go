package service

import (
	"encoding/json"
	"errors"

	"limitd/internal/auth"
	"limitd/internal/base/shards"
	"limitd/internal/request"
	"limitd/limiter"
)

// Shard returns the map in this node's state, or nil if the cluster is no shard. Proxies get it without a login.
func (s *Service) Shard() *limiter.Shard {
	if s.full == nil {
		return nil
	}
	return s.full.Shard()
}

// ShardInfo describes the cluster for limitd shard, as a shards.Info in JSON.
func (s *Service) ShardInfo(u *auth.User) ([]byte, error) {
	reply, err := s.Run(u, command(&request.GetShard{}))
	if err != nil {
		return nil, err
	}
	var info shards.Info
	if err := json.Unmarshal([]byte(reply.Text), &info); err != nil {
		return nil, err
	}
	info.Source = s.Status().Source
	if u.AuthorizeAll(auth.MayAdmin) == nil {
		info.Users = s.Users.Digest()
	}
	return json.Marshal(info)
}

// ExportShard returns a page of the records that a split moves.
func (s *Service) ExportShard(u *auth.User, version int64, cursor uint64) (*limiter.Export, error) {
	if err := u.AuthorizeAll(auth.MayAdmin); err != nil {
		return nil, err
	}
	if s.full == nil {
		return nil, errors.New("this server cannot be a shard")
	}
	page, err := s.full.ExportShard(version, cursor)
	if cursor == 0 {
		s.Audit(u, "shard export", err, "version", version)
	}
	if err != nil {
		return nil, &CallError{limiter.Invalid, err.Error()}
	}
	return page, nil
}
