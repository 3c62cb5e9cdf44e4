// Package slots shares a bounded number of slots between users.
//
// One user may take all slots while nobody else wants any. When none is free, a user gets
// the newest slot of whoever has the most, until both have the same number.
package slots

import (
	"container/list"
	"context"
	"sync"
)

// Pool is safe for concurrent use. The zero value is empty.
type Pool struct {
	mu    sync.Mutex
	count int
	of    map[uint64]*list.List // the slots of each user, oldest first
}

// Slot is one user's place in a pool.
type Slot struct {
	ctx    context.Context
	revoke context.CancelFunc

	pool  *Pool
	user  uint64
	place *list.Element // nil once it is released or revoked
}

// Acquire returns one of size slots, or nil if the user already has their share.
func (p *Pool) Acquire(user uint64, size int) *Slot {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count >= size && !p.revokeFor(user) {
		return nil
	}
	if p.of == nil {
		p.of = map[uint64]*list.List{}
	}
	if p.of[user] == nil {
		p.of[user] = list.New()
	}
	s := &Slot{pool: p, user: user}
	s.ctx, s.revoke = context.WithCancel(context.Background())
	s.place = p.of[user].PushBack(s)
	p.count++
	return s
}

func (p *Pool) revokeFor(user uint64) bool {
	most := 1
	if own := p.of[user]; own != nil {
		most += own.Len()
	}
	var newest *Slot
	for _, theirs := range p.of {
		if theirs.Len() > most {
			most, newest = theirs.Len(), theirs.Back().Value.(*Slot)
		}
	}
	if newest == nil {
		return false
	}
	p.remove(newest)
	newest.revoke()
	return true
}

func (p *Pool) remove(s *Slot) {
	own := p.of[s.user]
	own.Remove(s.place)
	s.place = nil
	p.count--
	if own.Len() == 0 {
		delete(p.of, s.user)
	}
}

// Context ends when the slot has gone to another user.
func (s *Slot) Context() context.Context { return s.ctx }

// Release frees the slot, unless it was revoked.
func (s *Slot) Release() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	if s.place != nil {
		s.pool.remove(s)
	}
}

// Len is the number of slots in use.
func (p *Pool) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count
}
