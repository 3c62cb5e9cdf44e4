// Package peer carries Raft's streams and request-reply calls between nodes over one
// port. Every connection starts with a handshake that checks the Raft IDs and the
// cluster identity. cluster/FORMAT.md describes the wire format.
package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/fsm"
	"limitd/internal/base/peertls"
)

// What a call asks for. The numbers are on the wire (FORMAT.md).
const (
	KindForward uint8 = 1 // a chunk of commands, for the leader
	KindStatus  uint8 = 2 // the node's status
	KindReceipt uint8 = 3 // a clustertime.Report
	KindChange  uint8 = 4 // a change of membership or leadership, for the leader
	KindInvite  uint8 = 5 // the leader asks a node that waits whether it would join
	KindPing    uint8 = 6 // a sign of life
	KindNotice  uint8 = 7 // a planned stop or hand-over
	KindFound   uint8 = 8 // a node asks an empty one to start a cluster with it
	KindRestart uint8 = 9 // a node is to recover the cluster, or to discard its data
)

const (
	handshakeTimeout = 3 * time.Second // from the accept to the answer
	maxHandshakes    = 64              // at once; what comes on top is closed
	maxAccepted      = 256             // open connections from peers
	raftBacklog      = 64              // accepted for raft and not yet taken by it
	linkIdle         = 5 * time.Minute // far more than a call takes; then the next new link ends this one
)

// Handler answers calls of one kind. It runs on the goroutine that reads the
// connection and must not block there: it answers when it likes, on any
// goroutine, by one call of reply, which copies the answer. reply(nil) says that
// it did not take the call and that nothing happened. The payload is the
// handler's until it replies. timeout is what is left of the caller's time.
type Handler func(payload []byte, timeout time.Duration, reply func([]byte))

// Config says who this node is and what it knows of the others. The
// functions are called from many goroutines and must not block.
type Config struct {
	Listen    string // address to bind
	Advertise string // address given to Raft; the bound address if empty or with port 0
	RaftID    string
	Insecure  bool                 // peers.insecure
	TLS       *peertls.Credentials // nil: plaintext
	Network   Network
	Distance  time.Duration // a simulated round trip to all peers
	Clock     clock.Clock

	Identity func() Identity
	Lookup   func(addr string) (raftID string)              // by raft's configuration; "" if unknown
	Known    func(raftID string) (ok bool, conflict string) // a member? else the member with the same node id under another raft id
	Hello    func(Hello)                                    // nil, or called with each hello, before it is judged
	HungUp   func(raftID string)                            // nil, or called when a Raft connection from a peer has closed
	Logger   *slog.Logger
	Handlers map[uint8]Handler
}

// Port is the peer port: one listener, and a link to each peer that was called.
// FORMAT.md describes what goes over it.
type Port struct {
	cfg  Config
	ln   net.Listener
	raft *streamLayer
	log  *refusalLog

	ctx        context.Context // ends with Close
	cancel     context.CancelFunc
	wg         sync.WaitGroup
	handshakes chan struct{} // a slot for each handshake under way

	credentials atomic.Pointer[peertls.Credentials]
	epoch       atomic.Uint64 // outgoing connections of an earlier epoch are replaced

	mu        sync.Mutex
	plaintext map[string]bool // Raft IDs last seen without TLS
	links     map[linkKey]*link
	accepted  map[net.Conn]*authentication // nil during the TLS handshake
	closed    bool
}

// linkKey says where a link goes, and whether anyone may answer there: else only
// the member with that address.
type linkKey struct {
	addr     string
	member   string // the Raft ID to expect; "": look it up
	anyone   bool
	guest    bool // dial under a name that no member has
	stranger bool // claim no cluster
	prompt   bool // reset the connection when a call times out
	ping     bool // for pings only, which must not wait behind other calls
}

// errClosed is what calls and dials get after Close.
var errClosed = errors.New("peer port is closed")

// Listen binds the peer address and starts to answer.
func Listen(cfg Config) (*Port, error) {
	if err := checkRaftID(cfg.RaftID); err != nil {
		return nil, err
	}
	p := newPort(cfg)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	var err error
	if p.ln, err = p.cfg.Network.Listen(p.ctx, cfg.Listen); err != nil {
		p.cancel()
		return nil, fmt.Errorf("listen on peer address %q: %w", cfg.Listen, err)
	}
	p.raft = newStreamLayer(p)
	p.wg.Add(1)
	go p.accept()
	return p, nil
}

// newPort returns a port that can only dial.
func newPort(cfg Config) *Port {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Clock == nil {
		cfg.Clock = clock.Machine{}
	}
	p := &Port{
		cfg:        cfg,
		log:        newRefusalLog(cfg.Logger),
		handshakes: make(chan struct{}, maxHandshakes),
		links:      make(map[linkKey]*link),
		accepted:   make(map[net.Conn]*authentication),
		plaintext:  make(map[string]bool),
	}
	p.credentials.Store(cfg.TLS)
	if cfg.Network == nil {
		p.cfg.Network = newMachineNetwork(cfg.Logger, func() bool { return cfg.Insecure || p.credentials.Load() != nil })
	}
	if cfg.Distance > 0 {
		p.cfg.Network = distantNetwork{p.cfg.Network, cfg.Distance}
	}
	return p
}

// Addr is the address that is bound; it differs from Advertise when that left the
// port to the kernel.
func (p *Port) Addr() string { return p.ln.Addr().String() }

// StreamLayer is what raft's transport dials and accepts through. There is one.
func (p *Port) StreamLayer() raft.StreamLayer { return p.raft }

// Call sends payload to the peer at addr and waits for the answer, for at most
// timeout. The payload may be reused when it returns; the reply is the caller's.
//
//	Applied: reply is the answer
//	Refused: no handler took it, for certain
//	Unknown: a handler may have taken it
//
// It never sends twice.
func (p *Port) Call(addr string, kind uint8, payload []byte, timeout time.Duration) (reply []byte, o fsm.Outcome) {
	l := p.link(addr)
	if l == nil {
		return nil, fsm.Refused
	}
	return l.call(kind, payload, timeout)
}

// CallPromptly is Call for a payload that must not arrive long after its timeout. It uses
// a separate connection, which a timeout resets so that TCP stops retransmitting.
func (p *Port) CallPromptly(addr string, kind uint8, payload []byte, timeout time.Duration) ([]byte, fsm.Outcome) {
	l := p.linkTo(linkKey{addr: addr, prompt: true})
	if l == nil {
		return nil, fsm.Refused
	}
	return l.call(kind, payload, timeout)
}

// CallAsGuest is Call for a node that is not a member, and accepts any Raft ID at addr.
func (p *Port) CallAsGuest(addr string, kind uint8, payload []byte, timeout time.Duration) ([]byte, fsm.Outcome) {
	l := p.linkTo(linkKey{addr: addr, anyone: true, guest: true})
	if l == nil {
		return nil, fsm.Refused
	}
	return l.call(kind, payload, timeout)
}

// CallAnyone is Call that accepts any Raft ID at addr.
func (p *Port) CallAnyone(addr string, kind uint8, payload []byte, timeout time.Duration) ([]byte, fsm.Outcome) {
	l := p.linkTo(linkKey{addr: addr, anyone: true})
	if l == nil {
		return nil, fsm.Refused
	}
	return l.call(kind, payload, timeout)
}

// Ask calls the member at addr without a payload. The error says why there is no reply.
func (p *Port) Ask(addr string, kind uint8, timeout time.Duration) ([]byte, error) {
	return ask(p.link(addr), kind, timeout)
}

// AskAnyone is like Ask, but accepts any Raft ID at addr.
func (p *Port) AskAnyone(addr string, kind uint8, timeout time.Duration) ([]byte, error) {
	return ask(p.linkTo(linkKey{addr: addr, anyone: true}), kind, timeout)
}

func ask(l *link, kind uint8, timeout time.Duration) ([]byte, error) {
	if l == nil {
		return nil, errClosed
	}
	if b, o := l.call(kind, nil, timeout); o == fsm.Applied {
		return b, nil
	}
	return nil, cmp.Or(l.lastError(), ErrNoAnswer)
}

// SentAfter returns a boot time, at most now, after which every unanswered Raft request
// from raftID was sent.
func (p *Port) SentAfter(raftID string, now int64) int64 { return p.raft.ages.sentAfter(raftID, now) }

// LastError says why the newest attempt to reach addr failed; nil if it did not.
// A refusal by the peer's handshake is a *Refusal.
func (p *Port) LastError(addr string) error {
	if l := p.link(addr); l != nil {
		return l.lastError()
	}
	return errClosed
}

// link is the link to the member at addr.
func (p *Port) link(addr string) *link { return p.linkTo(linkKey{addr: addr}) }

// linkTo returns a link and starts it if there is none.
func (p *Port) linkTo(to linkKey) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	l := p.links[to]
	if l != nil && l.epoch != p.epoch.Load() {
		p.retire(l)
		l = nil
	}
	if l == nil {
		l = newLink(func(ctx context.Context) (net.Conn, error) {
			conn, err := p.dialFor(ctx, to, purposeRPC, dialTimeout)
			if err == nil {
				forgetAtClose(conn)
			}
			return conn, err
		})
		l.epoch, l.prompt = p.epoch.Load(), to.prompt
		p.dropIdle()
		p.links[to] = l
		p.wg.Add(1)
		go func() {
			defer p.wg.Done()
			l.run(p.ctx)
		}()
	}
	l.used = time.Now()
	return l
}

// dropIdle ends the links that nobody has asked for lately: to addresses at which no
// member is any more, or none ever was. p.mu is held.
func (p *Port) dropIdle() {
	for to, l := range p.links {
		if time.Since(l.used) > linkIdle {
			l.close()
			delete(p.links, to)
		}
	}
}

// Close stops listening, breaks all connections and waits for the goroutines
// that served them; so no handler may be blocked. Calls under way end as broken.
func (p *Port) Close() error {
	err := p.Sever()
	p.wg.Wait()
	return err
}

// Sever is Close without the wait.
func (p *Port) Sever() error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	p.cancel()
	err := p.ln.Close()
	for conn := range p.accepted {
		conn.Close()
	}
	for _, l := range p.links {
		l.close()
	}
	p.mu.Unlock()
	p.raft.Close()
	return err
}

// ErrNoAnswer is for a peer that was reached and did not answer.
var ErrNoAnswer = errors.New("no answer")
