package service

import (
	"limitd/internal/auth"
	"limitd/limiter"
)

// Stage begins Do without waiting; see [limiter.Group]. If it reports false, the caller must use Do,
// which also gives the reason for a refusal.
func (s *Service) Stage(g *limiter.Group, u *auth.User, chunk *limiter.Chunk) bool {
	return s.full != nil && u != nil && s.admit(u, chunk.Calls, false) == nil && s.full.Stage(g, chunk)
}

// Submit hands the staged batches to the leader's rounds.
func (s *Service) Submit(g *limiter.Group) {
	if s.full != nil {
		s.full.Submit(g)
	}
}

// Finish completes Do for a batch that u has staged.
func (s *Service) Finish(u *auth.User, chunk *limiter.Chunk) {
	s.full.Finish(chunk)
	s.auditCalls(u, chunk.Calls, limiter.OK)
}
