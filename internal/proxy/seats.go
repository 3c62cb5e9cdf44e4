package proxy

import (
	"crypto/rand"
	"sync"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/watch"
)

// slot is a batch slot and the number of its present batch.
type slot struct {
	name   [16]byte
	number uint64
}

// seat is the place of one open session. Later sessions reuse it with its slot, which keeps the
// nodes' records few.
type seat struct {
	session *session // nil: free
	slot    slot     // for the next session
}

// seats holds the open sessions.
type seats struct {
	mu       sync.Mutex
	all      []seat
	free     []int
	sessions uint64 // so far
}

// take gives a session its ID and its slot, or reports that the most sessions are open.
func (t *seats) take(s *session, most int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.free) == 0 {
		if len(t.all) >= most {
			return false
		}
		var added seat
		rand.Read(added.slot.name[:])
		t.free = append(t.free, len(t.all))
		t.all = append(t.all, added)
	}
	i := t.free[len(t.free)-1]
	t.free = t.free[:len(t.free)-1]
	t.all[i].session = s
	t.sessions++
	s.id = link.NewSessionID(t.sessions, i)
	s.slot = t.all[i].slot
	s.slot.number++
	return true
}

func (t *seats) leave(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all[s.id.Seat()] = seat{slot: s.slot}
	t.free = append(t.free, s.id.Seat())
}

func (t *seats) taken() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.all) - len(t.free)
}

func (t *seats) each(do func(*session)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, seat := range t.all {
		if seat.session != nil {
			do(seat.session)
		}
	}
}

// Roster implements [watch.Sessions].
func (t *seats) Roster(n *watch.Node) link.Roster {
	t.mu.Lock()
	defer t.mu.Unlock()
	roster := link.NewRoster(len(t.all))
	for i, seat := range t.all {
		if seat.session.uses(n) {
			roster.Add(i)
		}
	}
	return roster
}

// Disconnect implements [watch.Sessions].
func (t *seats) Disconnect(n *watch.Node, killed []link.SessionID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range killed {
		if id.Seat() >= len(t.all) {
			continue
		}
		if s := t.all[id.Seat()].session; s.uses(n) && s.id == id {
			s.conn.Close()
		}
	}
}

// uses reports whether n has answered the session's last batch, or has got its latest copy. s may be nil.
func (s *session) uses(n *watch.Node) bool {
	return s != nil && (s.home.Load() == n || s.trying.Load() == n)
}
