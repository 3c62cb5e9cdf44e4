package proxy

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/internal/proxy/watch"
)

// groupFrom is how many batches must be under way before further ones form groups.
const groupFrom = 8

// groups forms the groups. A group is batches of several sessions that share a request and
// its reply, which saves system calls at both ends. Its first member sends it, and the others wait.
type groups struct {
	underWay  atomic.Int32 // batches on shared connections, or waiting for one
	busyUntil atomic.Int64 // ns after made
	made      time.Time

	mu   sync.Mutex
	open map[groupKey]*group
}

// groupKey has a node, and hashes of a login and of the kind of commands. A group is as slow as its slowest member,
// so only like batches share one.
type groupKey struct {
	to          *watch.Node
	login, kind uint64
}

type group struct {
	run      link.Run
	request  []byte
	members  []*session
	parts    []link.Part // one for each member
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
	g.parts = append(g.parts, *part)
}

// dropAbandoned removes the members whose clients have given up while the group waited for a connection.
func (g *group) dropAbandoned() {
	if !slices.ContainsFunc(g.members, (*session).abandoned) {
		return
	}
	members, parts := g.members, g.parts
	g.members, g.parts = nil, nil
	g.run.Reset()
	for i, s := range members {
		if s.abandoned() {
			s.answered <- unsent{errAbandoned}
		} else {
			g.add(s, &parts[i])
		}
	}
}

func (g *group) recycle() {
	g.run.Reset()
	clear(g.members)
	g.members = g.members[:0]
	clear(g.parts)
	g.parts = g.parts[:0]
	spareGroups.Put(g)
}

// enter counts a batch as under way, and reports whether it should form a group. With few callers it
// should not: a denial would wait for its neighbour's commit, and there is CPU time to spare.
func (gs *groups) enter() (busy bool) {
	now := time.Since(gs.made)
	if gs.underWay.Add(1) > groupFrom {
		gs.busyUntil.Store(int64(now + timers.Grouping))
	}
	return int64(now) < gs.busyUntil.Load()
}

func (gs *groups) leave() { gs.underWay.Add(-1) }

// join adds a batch to the open group and returns nil, or else opens a group for the caller to send.
func (gs *groups) join(key groupKey, s *session, part *link.Part, deadline time.Time) *group {
	gs.mu.Lock()
	defer gs.mu.Unlock()
	g := gs.open[key]
	if g != nil && g.run.Fits(part) && g.deadline.Sub(deadline).Abs() <= timers.GroupSlack {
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
func (s *session) sendShared(n *watch.Node, part *link.Part, deadline time.Time, mayDivert bool) error {
	busy := s.p.groups.enter()
	defer s.p.groups.leave()
	key := groupKey{n, s.state.loginHash, s.in.kind}
	var g *group
	if busy && part.Flags&link.Again == 0 { // a resend travels alone, in case it has broken its group
		g = s.p.groups.join(key, s, part, deadline)
		if g == nil {
			return <-s.answered
		}
		runtime.Gosched() // so that the sessions that are ready can join
	} else {
		g = newGroup(s, part, deadline)
	}
	defer g.recycle()

	get := n.Shared.Get
	if mayDivert {
		get = n.Shared.GetSoon
	}
	up, err := borrow(get, deadline)
	s.p.groups.seal(key, g)
	g.dropAbandoned()
	if len(g.members) > 1 {
		s.p.stats.grouped.Add(uint64(len(g.members)))
	}
	switch {
	case err != nil:
		failAll(g.members, err)
	case len(g.members) == 0:
		n.Shared.Put(up)
	case g.exchange(up):
		n.Shared.Put(up)
		if s.p.groups.underWay.Load() > 1 {
			s.p.nodes.NoteCrowded()
		}
	default:
		n.Shared.Discard(up)
	}
	return <-s.answered
}

var errNeighbour = errors.New("another client's reply has broken the connection")

// exchange sends the group, and gives each member its result. It reports whether it has read the whole reply.
func (g *group) exchange(up *watch.Conn) bool {
	g.run.Left = timeLeft(g.deadline)
	g.request = g.run.Append(g.request[:0])
	up.Send(g.request, g.deadline)
	for i, s := range g.members {
		err := up.In.Reply(&s.reply, s.hold)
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
