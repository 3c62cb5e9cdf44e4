package resp

import (
	"crypto/subtle"
	"errors"
	"hash/maphash"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/proxy/link"
)

// A session behind limitd proxy has no connection to the node, and each of its batches brings its state.
// The node keeps only a guest for it, which says whose password was checked, and which stands for the
// session in CLIENT ID, CLIENT LIST and CLIENT KILL.

const (
	maxGuests = 100_000
	// rosterGrace is how long a guest is kept although a roster lacks it. That roster may be older than the guest's last batch.
	rosterGrace = time.Second
	// proxyGrace is how long the guests of a proxy outlast its last connection.
	proxyGrace = 10 * time.Second
)

var (
	errGuests = errors.New("ERR max number of clients reached: a node serves 100000 behind all proxies")
	errKilled = errors.New(link.Killed + " the node has ended this session")
)

// guest is a node's record of one session of a proxy.
type guest struct {
	shown client // only to be listed; it runs no command
	of    *proxyRecord
	id    link.SessionID
	token [16]byte
	login atomic.Pointer[checkedLogin]
}

// checkedLogin is a login whose password was right. It keeps only a hash of the password.
type checkedLogin struct {
	hash uint64
	user *User
}

var loginSeed = maphash.MakeSeed()

func (g *guest) noteLogin(login []byte, u *User) {
	g.login.Store(&checkedLogin{maphash.Bytes(loginSeed, login), u})
}

// userOf returns whom a login has identified before, or nil.
func (g *guest) userOf(login []byte) *User {
	if l := g.login.Load(); l != nil && l.hash == maphash.Bytes(loginSeed, login) {
		return l.user
	}
	return nil
}

// show copies what CLIENT LIST prints from the client that has run the session's batch.
func (g *guest) show(c *client) {
	to := &g.shown
	to.proto.Store(c.proto.Load())
	to.db.Store(c.db.Load())
	to.command.Store(c.command.Load())
	to.who.Store(c.user())
	to.tracks.Store(c.tracks.Load())
	to.queuing.Store(c.queuing.Load())
	to.mu.Lock()
	defer to.mu.Unlock()
	to.name, to.libName, to.libVer = c.name, c.libName, c.libVer
}

// proxies are those that are connected to a server.
type proxies struct {
	guests atomic.Int64

	mu   sync.Mutex
	byID map[[16]byte]*proxyRecord
}

// proxyRecord has the guests of one proxy.
type proxyRecord struct {
	all *proxies
	id  [16]byte

	otherPorts sync.Map // see front

	// These are guarded by all.mu.
	links  int
	expiry *time.Timer // runs while there is no link

	mu     sync.Mutex
	bySeat map[int]*guest
	killed map[*guest]struct{}
	probe  lastProbe
}

// connect counts a link of a proxy.
func (ps *proxies) connect(id [16]byte) *proxyRecord {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p := ps.byID[id]
	if p == nil {
		p = &proxyRecord{all: ps, id: id, bySeat: map[int]*guest{}, killed: map[*guest]struct{}{}}
		ps.byID[id] = p
	}
	if p.expiry != nil {
		p.expiry.Stop()
	}
	p.links++
	return p
}

// disconnect undoes connect.
func (p *proxyRecord) disconnect() {
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links--
	switch {
	case p.links > 0:
	case len(p.bySeat) == 0:
		delete(p.all.byID, p.id)
	default:
		p.expiry = time.AfterFunc(proxyGrace, p.expire)
	}
}

func (p *proxyRecord) expire() {
	p.all.mu.Lock()
	defer p.all.mu.Unlock()
	if p.links == 0 && p.all.byID[p.id] == p {
		delete(p.all.byID, p.id)
		p.keepOnly(func(*guest) bool { return false })
	}
}

// appendGuests appends the sessions that have not been killed.
func (ps *proxies) appendGuests(list []*client) []*client {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.byID {
		p.mu.Lock()
		for _, g := range p.bySeat {
			if !g.shown.killed.Load() {
				list = append(list, &g.shown)
			}
		}
		p.mu.Unlock()
	}
	return list
}

// find returns the guest of a part that has arrived on c. A new one is forgotten unless it is passed to keep.
func (p *proxyRecord) find(c *client, part *link.Part) (*guest, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.bySeat[part.ID.Seat()]
	if g == nil && p.all.guests.Load() >= maxGuests {
		return nil, errGuests
	}
	if g == nil || g.id != part.ID || subtle.ConstantTimeCompare(g.token[:], part.Token[:]) == 0 {
		g = &guest{of: p, id: part.ID, token: part.Token}
		addr := netip.AddrPortFrom(c.ip, part.Port).String()
		g.shown = client{srv: c.srv, id: c.srv.lastID.Add(1), addr: addr, laddr: c.laddr, since: time.Now(), hangUp: g.kill}
	}
	if g.shown.killed.Load() {
		return nil, errKilled
	}
	g.shown.used.Store(int64(c.stats.began))
	return g, nil
}

// keep gives the guest its seat, unless a later session has that.
func (g *guest) keep() {
	p := g.of
	p.mu.Lock()
	defer p.mu.Unlock()
	if old := p.bySeat[g.id.Seat()]; old != nil {
		if old.id >= g.id {
			return
		}
		p.remove(old)
	}
	p.bySeat[g.id.Seat()] = g
	p.all.guests.Add(1)
}

func (g *guest) forget() {
	g.of.mu.Lock()
	defer g.of.mu.Unlock()
	g.of.remove(g)
}

// kill refuses the session's further batches, and has its proxy told.
func (g *guest) kill() error {
	g.of.mu.Lock()
	defer g.of.mu.Unlock()
	g.shown.killed.Store(true)
	if g.of.bySeat[g.id.Seat()] == g {
		g.of.killed[g] = struct{}{}
	}
	return nil
}

func (p *proxyRecord) killedIDs() (ids []link.SessionID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for g := range p.killed {
		ids = append(ids, g.id)
	}
	return ids[:min(len(ids), link.MaxKilled)]
}

func (p *proxyRecord) keepOnly(wanted func(*guest) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, g := range p.bySeat {
		if !wanted(g) {
			p.remove(g)
		}
	}
}

// remove needs p.mu.
func (p *proxyRecord) remove(g *guest) {
	if p.bySeat[g.id.Seat()] == g {
		delete(p.bySeat, g.id.Seat())
		delete(p.killed, g)
		p.all.guests.Add(-1)
	}
}

// size returns the number of proxies, including those that have only just gone.
func (ps *proxies) size() int {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return len(ps.byID)
}
