package service

import (
	"crypto/sha256"
	"fmt"

	"limitd/internal/auth"
	"limitd/limiter"
)

// DeleteKey deletes a plain key for a person, and returns 1 if it existed. Unlike an application's DEL,
// it is audited. The log has the hash of the name, because a library's key can contain an API key.
func (s *Service) DeleteKey(u *auth.User, db uint8, key []byte) (int64, error) {
	batch := limiter.Chunk{Calls: []limiter.Call{{Op: limiter.Reset, NS: db, Key: key}}}
	if err := s.Verify(u, &batch.Calls[0]); err != nil {
		return 0, err
	}
	err := s.Decide(u, &batch, 0, nil)
	deleted := batch.Calls[0].N
	s.Audit(u, "key delete", UnchangedIf(deleted == 0, safeError(err)), "db", db, "key", fmt.Sprintf("sha256:%x", sha256.Sum256(key)))
	return deleted, err
}
