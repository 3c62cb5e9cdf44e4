package proxy

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/proxy/link"
)

const (
	// groupFrom is how many batches must be under way to a node before further ones form groups.
	groupFrom = 8
	// busyFor is how long all batches then form groups. Callers return in waves, and the first of each
	// wave would otherwise travel alone.
	busyFor = 50 * time.Millisecond
	// deadlineSlack is by how much a group's deadline may differ from a member's.
	deadlineSlack = 50 * time.Millisecond
)

// groups forms the groups for one node. A group is batches of several sessions that share a request and
// its reply, which saves system calls at both ends. Its first member sends it, and the others wait.
type groups struct {
	underWay  atomic.Int32 // batches on shared connections, or waiting for one
	busyUntil atomic.Int64 // ns after made
	made      time.Time

	mu   sync.Mutex
	open map[groupKey]*group
}

// groupKey has hashes of a login and of the kind of commands. A group is as slow as its slowest member,
// so only like batches share one.
type groupKey struct{ login, kind uint64 }

type group struct {
	run      link.Run
	request  []byte
	members  []*session
	deadline time.Time
}

var spareGroups = sync.Pool{New: func() any { return new(group) }}

func newGroup(s *session, part *link.Part, deadline time.Time) *group {
	g := spareGroups.Get().(*group)
	g.deadline = deadline
	g.add(s, part)
	return g
}

func (g *group) add(s *session, part *link.Part) {
	g.run.Add(part)
	g.members = append(g.members, s)
}

func (g *group) recycle() {
	g.run.Reset()
	clear(g.members)
	g.members = g.members[:0]
	spareGroups.Put(g)
}

// enter counts a batch as under way, and reports whether it should form a group. With few callers it
// should not: a denial would wait for its neighbour's commit, and there is CPU time to spare.
func (gs *groups) enter() (busy bool) {
	now := time.Since(gs.made)
	if gs.underWay.Add(1) > groupFrom {
		gs.busyUntil.Store(int64(now + busyFor))
	}
	return int64(now) < gs.busyUntil.Load()
}

func (gs *groups) leave() { gs.underWay.Add(-1) }

// join adds a batch to the open group and returns nil, or else opens a group for the caller to send.
func (gs *groups) join(key groupKey, s *session, part *link.Part, deadline time.Time) *group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.open[key]
	if g != nil && g.run.Fits(part) && g.deadline.Sub(deadline).Abs() <= deadlineSlack {
		g.add(s, part)
		return nil
	}
	g = newGroup(s, part, deadline)
	gs.open[key] = g
	return g
}

// seal lets nobody else join.
func (gs *groups) seal(key groupKey, g *group) {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	if gs.open[key] == g {
		delete(gs.open, key)
	}
}

// sendShared sends a batch on a connection of the shared pool, and reads s.reply.
func (s *session) sendShared(n *node, part *link.Part, deadline time.Time) error {
	busy := n.groups.enter()
	defer n.groups.leave()
	key := groupKey{s.state.loginHash, s.in.kind}
	var g *group
	if busy && part.Flags&link.Again == 0 { // a resend travels alone, in case it has broken its group
		g = n.groups.join(key, s, part, deadline)
		if g == nil {
			return <-s.answered
		}
		runtime.Gosched() // so that the sessions that are ready can join
	} else {
		g = newGroup(s, part, deadline)
	}
	defer g.recycle()

	up, err := borrow(n.shared, deadline)
	n.groups.seal(key, g)
	if len(g.members) > 1 {
		s.p.stats.grouped.Add(uint64(len(g.members)))
	}
	switch {
	case err != nil:
		failAll(g.members, err)
	case g.exchange(up):
		n.shared.Put(up)
		if n.groups.underWay.Load() > 1 {
			s.p.nodes.crowded.set()
		}
	default:
		n.shared.Discard(up)
	}
	return <-s.answered
}

var errNeighbour = errors.New("another client's reply has broken the connection")

// exchange sends the group, and gives each member its result. It reports whether it has read the whole reply.
func (g *group) exchange(up *upstream) bool {
	g.run.Left = timeLeft(g.deadline)
	g.request = g.run.Append(g.request[:0])
	up.send(g.request, g.deadline)
	for i, s := range g.members {
		err := up.in.Reply(&s.reply, s.hold)
		if _, refused := err.(link.ErrorReply); refused && i > 0 {
			err = errNeighbour // the request has run, so this is no refusal
		}
		s.answered <- err
		if err == link.ErrNoRoom {
			err = errNeighbour
		}
		if err != nil {
			failAll(g.members[i+1:], err)
			return false
		}
	}
	return true
}

func failAll(members []*session, err error) {
	for _, s := range members {
		s.answered <- err
	}
}
