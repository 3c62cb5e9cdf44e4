package resp

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/base/buffers"
	"limitd/internal/base/handshake"
	"limitd/internal/service"
	"limitd/internal/wire"
)

// keepAlive finds peers that are gone without a word within two minutes.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 60 * time.Second, Interval: 20 * time.Second, Count: 3}

// Server serves RESP on one or more listeners.
type Server struct {
	cfg Config
	svc *service.Service
	log *slog.Logger

	table      *table
	pool       pool
	buffers    buffers.Budget
	subscribed buffers.Budget // the memory of subscriptions, apart, so that they cannot starve commands
	permits    chan struct{}  // the semaphore for expensive batches; see permit
	started    time.Time
	runID      string
	lastID     atomic.Int64 // of a client
	proxies    proxies

	// partPool is for the parts of RL.RUN. The leader's pacer counts callers by the chunks that it sees, and
	// would wait for too many if those of the links took turns with them.
	partPool pool

	announcer        announcer
	handshakeTimeout time.Duration

	draining    atomic.Bool
	lastCall    time.Duration
	wholeWithin time.Duration
	saidTLS     seldom
	saidDenied  seldom
	saidHTTP    seldom
	wg          sync.WaitGroup // connections

	mu        sync.Mutex
	closed    bool
	listeners map[net.Listener]Mode
	conns     map[int64]*conn
	perIP     map[netip.Addr]int
	turning   int // refused connections that are being told so
}

// NewServer makes a server. It does nothing until [Server.Serve].
func NewServer(cfg Config, l Limiter, a Admin) *Server {
	return NewFrontEnd(cfg, service.New(service.Config{Users: cfg.Users, MaxKey: cfg.withDefaults().MaxKey}, l, a))
}

// NewFrontEnd is [NewServer] over a service that other front ends can share. The service
// has its own users; those of cfg are ignored.
func NewFrontEnd(cfg Config, svc *service.Service) *Server {
	cfg = cfg.withDefaults()
	cfg.MaxRequestBytes = min(cfg.MaxRequestBytes, 1<<30) // a place in a request is an int32
	cfg.SentinelMaster = cmp.Or(cfg.SentinelMaster, "mymaster")
	var id [20]byte
	rand.Read(id[:])
	s := &Server{
		cfg: cfg, svc: svc, log: cfg.Logger,
		table:            newTable(cfg.Trace),
		pool:             pool{bounds: wire.Bounds{Args: cfg.MaxArgs, ArgBytes: cfg.MaxArgBytes, RequestBytes: cfg.MaxRequestBytes}},
		started:          time.Now(),
		handshakeTimeout: handshakeTimeout,
		lastCall:         lastCall,
		wholeWithin:      wholeWithin,
		buffers:          buffers.Budget{Max: cfg.MaxBuffers},
		subscribed:       buffers.Budget{Max: cfg.MaxBuffers / 2},
		permits:          make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		runID:            hex.EncodeToString(id[:]),
		listeners:        map[net.Listener]Mode{},
		conns:            map[int64]*conn{},
		proxies:          proxies{byID: map[[16]byte]*proxyRecord{}},
		perIP:            map[netip.Addr]int{},
	}
	s.partPool.bounds = s.pool.bounds
	for _, cmd := range s.table.all {
		cmd.cost = svc.Metrics.Command(cmd.name)
	}
	return s
}

// Serve accepts connections until Close or Drain; it returns nil after those,
// and the listener's error if the listener was closed by someone else. It closes
// the listener.
func (s *Server) Serve(ln net.Listener) error { return s.ServeMode(ln, Standalone) }

// ServeMode is Serve for the clients of any mode.
func (s *Server) ServeMode(ln net.Listener, mode Mode) error {
	defer ln.Close()
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.listeners[ln] = mode
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.listeners, ln)
		s.mu.Unlock()
	}()
	if mode == Sentinel {
		done := make(chan struct{})
		defer close(done)
		go s.announceMasters(done)
	}

	var wait backoff
	for {
		nc, err := ln.Accept()
		switch {
		case err == nil:
			wait.reset()
			s.admit(nc, mode)
		case s.stopped():
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			d, say := wait.next(time.Now())
			if say {
				s.log.Error("accepting a connection failed; trying again", "addr", ln.Addr().String(), "err", err)
			}
			time.Sleep(d)
		}
	}
}

// admit starts serving a connection, or refuses it.
func (s *Server) admit(nc net.Conn, mode Mode) {
	s.svc.Metrics.Accepted.Add(1)
	c := newConn(s, nc)
	c.mode = mode
	s.mu.Lock()
	full, closed := s.full(c), s.closed
	if full == "" && !closed {
		c.id = s.lastID.Add(1)
		s.conns[c.id] = c
		s.perIP[c.ip]++
		s.wg.Add(1)
	}
	s.mu.Unlock()
	switch {
	case closed:
		nc.Close()
	case full != "":
		s.svc.Metrics.Rejected.Add(1)
		s.svc.Refusals.Note(full, c.addr)
		s.turnAway(nc, full)
	default:
		go c.serve()
	}
}

// localPlaces is how many clients on the node's own machine can connect although others have taken all
// places. A container's health check connects from there, and so can an operator.
const localPlaces = 8

// full says why a connection cannot be taken; "" if it can.
func (s *Server) full(c *conn) string {
	ip := c.ip
	places := s.cfg.MaxClients
	own, err := netip.ParseAddrPort(c.laddr)
	if err == nil && own.Addr().Unmap() == ip && s.perIP[ip] < min(localPlaces, places) {
		places += localPlaces
	}
	switch {
	case len(s.conns) >= places:
		return "ERR max number of clients reached"
	case s.cfg.MaxClientsPerIP > 0 && ip.IsValid() && s.perIP[ip] >= s.cfg.MaxClientsPerIP:
		return "ERR max number of clients reached for this address"
	}
	return ""
}

func (s *Server) remove(c *conn) {
	s.mu.Lock()
	delete(s.conns, c.id)
	if s.perIP[c.ip]--; s.perIP[c.ip] <= 0 {
		delete(s.perIP, c.ip)
	}
	s.mu.Unlock()
	s.wg.Done()
}

func (s *Server) stopped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}

func (s *Server) connected() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Connections returns the number of open connections.
func (s *Server) Connections() int { return s.connected() }

// snapshot is the list of connections, oldest first.
func (s *Server) snapshot() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]*conn, 0, len(s.conns))
	for _, c := range s.conns {
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b *conn) int { return int(a.id - b.id) })
	return list
}

// port is that of a listener; 0 if there is none.
func (s *Server) port(mode Mode) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for ln := range s.listeners {
		if a, ok := ln.Addr().(*net.TCPAddr); ok && s.listeners[ln] == mode {
			return a.Port
		}
	}
	return 0
}

const (
	lingerTime = 100 * time.Millisecond // for the client to read our last words
	maxTurning = 64                     // refused connections that linger at once
)

// turnAway tells a client why it is refused, and closes. Many at once are closed
// without a word: to refuse must cost less than to serve.
func (s *Server) turnAway(nc net.Conn, text string) {
	s.mu.Lock()
	room := s.turning < maxTurning
	if room {
		s.turning++
	}
	s.mu.Unlock()
	if !room {
		nc.Close()
		return
	}
	go func() {
		nc.SetWriteDeadline(time.Now().Add(lingerTime))
		if s.cfg.TLS != nil {
			nc.SetDeadline(time.Now().Add(s.handshakeTimeout))
			nc = tls.Server(handshake.Gate(nc), s.cfg.TLS)
		}
		nc.Write(redcon.AppendError(nil, text))
		linger(nc)
		s.mu.Lock()
		s.turning--
		s.mu.Unlock()
	}()
}

// linger closes a connection so that what was written arrives: a close with
// unread input resets the connection, and a reset overtakes the last replies.
func linger(nc net.Conn) {
	defer nc.Close()
	if w, ok := nc.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		nc.SetReadDeadline(time.Now().Add(lingerTime))
		b := make([]byte, 512)
		for err := error(nil); err == nil; {
			_, err = nc.Read(b)
		}
	}
}

// seldom says when to speak again of what happens often.
type seldom struct{ last atomic.Int64 }

func (s *seldom) now(t time.Time) bool {
	last := s.last.Load()
	return t.UnixNano()-last >= int64(10*time.Second) && s.last.CompareAndSwap(last, t.UnixNano())
}

// tellOfHTTP tells the log that a connection was closed because it spoke HTTP, seldom.
func (s *Server) tellOfHTTP(client string) {
	if s.saidHTTP.now(time.Now()) {
		s.log.Warn("HTTP on the RESP port; closed the connection", "client", client)
	}
}

// backoff spaces attempts to accept after errors, such as too many open files,
// and says when to speak of it.
type backoff struct {
	delay time.Duration
	said  time.Time
}

func (b *backoff) reset() { b.delay = 0 }

func (b *backoff) next(now time.Time) (d time.Duration, say bool) {
	b.delay = min(max(2*b.delay, 5*time.Millisecond), time.Second)
	if say = now.Sub(b.said) >= 10*time.Second; say {
		b.said = now
	}
	return b.delay, say
}

// permit is a connection's place in a semaphore for expensive batches. A batch that has produced much
// output, or run many slow commands, continues only while it has a place, and there are places for
// half of the processors. Otherwise a few dozen such clients would keep all processors busy, and a
// client with one command would wait until each had had its time slice.
type permit struct{ of *Server }

func (p *permit) acquire(s *Server) {
	s.permits <- struct{}{}
	p.of = s
}

// release does nothing if the permit is not held.
func (p *permit) release() {
	if p.of != nil {
		<-p.of.permits
		p.of = nil
	}
}
