// Package buffers bounds the memory that waits for clients: commands of which more must come, and
// replies that have not been read.
package buffers

import (
	"errors"
	"sync/atomic"
)

// ErrFull ends a connection that needs more memory than its [Budget] has left.
var ErrFull = errors.New("partial commands and unread replies of all connections reach resp.max_buffers")

// Budget is the memory that all connections share. What a connection is working on is not in it.
type Budget struct {
	Max  int64
	used atomic.Int64
}

// Used returns the bytes of all shares.
func (b *Budget) Used() int64 { return b.used.Load() }

// Share is the part of a budget that one holder has.
type Share struct {
	Of   *Budget
	held int
}

// Held returns the size of the share.
func (s *Share) Held() int { return s.held }

// Hold sets the share to n bytes. If the budget does not have that much, it reports false and changes nothing.
func (s *Share) Hold(n int) bool {
	more := int64(n - s.held)
	if more == 0 {
		return true
	}
	if s.Of.used.Add(more) > s.Of.Max && more > 0 {
		s.Of.used.Add(-more)
		return false
	}
	s.held = n
	return true
}
