// Package watch finds the nodes for limitd proxy, and keeps connections to them. After each change it
// publishes a [View], which says where a batch can go, and how long it should wait for a leader.
//
// A cluster may have thousands of proxies, so what one costs the nodes must follow its calls. All watching
// therefore happens in sweeps. A sweep probes each node, resolves the names, and dials the addresses that are
// due. Sweeps are rare while replies come or nobody calls. Whoever is kept waiting asks for the next one early.
// A node that expects an election answers a probe only after it, so the news need not wait for the next sweep.
// Package timers has all durations.
//
// # The states of a node
//
// A node is one process of limitd serve, so a restart makes a new one. It is New when a dial has first led to
// it. From then on, the result of each probe alone gives its state, whatever that was before:
//
//	Up       it has answered; only such a node of the served history gets batches
//	Deposed  it has answered that it leads, although a leader of a later term was known before the probe
//	Refused  it has answered, but the shard map forbids it
//	Silent   it has not answered within timers.Silence; the connection is kept for a late answer
//	Broken   the connection has failed; only a new dial can change that
//
// To give a node up is to close its borrowed connections, so that their batches go elsewhere. That happens at
// once in Deposed and Silent. In Broken and Refused it takes timers.Silence, because a stopping node still answers.
// A leader gets no batches once any node knows a later one. If its probe is overdue then, it loses its shared
// connections at once. The private ones, such as those of subscribers and backups, wait for the probe's result.
// A node of no use is forgotten once no listed address leads to it, and all are after a long freeze.
//
// # The states of the cluster
//
// An outage is a time in which no node that is Up knows a leader. A new proxy is in one. The view stays fresh while
// calls ask for a sweep once in timers.Fresh. The state follows from that and from the outage's age:
//
//	Led       there is no outage; batches are sent
//	Stale     there is one, by a view that is not fresh; the next batch waits briefly for a sweep, and then it is
//	Electing  the view is fresh, and the outage is younger than timers.Patience; batches wait for a leader
//	Down      the view is fresh, and the outage is older; batches get an error or on_error's answer at once
//
// [outage.next] gives the age. The survivors or a batch can show an outage to be older than the proxy has seen.
// It begins again after a decided batch, after a freeze of a minute, or if a sweep in Stale finds a later term.
//
// # Terms
//
//   - An address is listed while one of the configured names resolves to it. It works if its last dial has led
//     to a node that is Up or Deposed.
//   - A history is a cluster's ID and generation. The proxy serves one, as [chooser] decides.
//   - A survivor is a node that is Up in an outage. Only the best informed ones get batches.
//   - A freeze is a time in which the process does not run, as between two invocations on AWS Lambda. It does not
//     count towards an outage, a batch's timeout or a move to another history.
package watch

import (
	"context"
	"crypto/rand"
	"log/slog"
	mathrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/resolve"
	"limitd/internal/client"
	"limitd/internal/proxy/link"
	"limitd/internal/proxy/pool"
	"limitd/internal/proxy/timers"
)

// Config configures a watcher.
type Config struct {
	// Targets returns the nodes' addresses. It is called again from time to time, to reload certificates.
	Targets func() ([]client.Target, error)
	// Lookup resolves a host name; nil: the system's resolver.
	Lookup func(ctx context.Context, host string) ([]string, error)
	// Dial connects to an IP address and port by the deadline of ctx; nil: with TCP.
	Dial func(ctx context.Context, addr string) (Socket, error)
	// AwaitThaw blocks while a simulation has frozen the proxy. It is nil otherwise.
	AwaitThaw func()

	Timeout    time.Duration // for the answer of a batch, not counting a command's own wait
	MaxClients int
	MaxShared  int // connections in the shared pool of one node
	Log        *slog.Logger

	// Watchful makes even an idle proxy probe ten times a second. The mirror's switch travels in the probes.
	Watchful bool
}

// Port is the shard that a watcher is for.
type Port interface {
	// Self returns what the proxy tells the nodes.
	Self() link.Proxy
	// Cluster returns the history that the map names for the shard. While that is unknown, the watcher chooses one.
	Cluster() link.History
	// Admit learns from a node that a target has led to, and returns an error if no port may use that node.
	Admit(target string, node link.Status, served link.History) error
}

// Sessions are the proxy's clients, about which the probes inform the nodes.
type Sessions interface {
	// Roster returns the sessions that a node must remember.
	Roster(*Node) link.Roster
	// Disconnect ends the sessions that a node has killed.
	Disconnect(*Node, []link.SessionID)
}

// Watcher watches the nodes of one cluster. It is safe for concurrent use.
type Watcher struct {
	Pools pool.Stats

	cfg      Config
	port     Port // nil without --cluster
	sessions Sessions
	self     link.Proxy
	current  atomic.Pointer[View]
	pulse    atomic.Pointer[pulse] // the latest; written under mu

	sweepNow, resolveNow, reloadNow, retargetNow signal

	refreshing chan struct{} // is full while a call waits for a fresh view
	called     stamp         // when a call last asked for a sweep
	batch      stamp         // when the last batch began
	decided    stamp         // when a leader last decided one
	crowded    stamp         // when two were last under way at once

	// Only Run writes these.
	ctx     context.Context
	names   resolve.Resolver
	targets []client.Target
	loaded  time.Time // when targets were last read

	mu           sync.Mutex // see lock
	addresses    map[string]*address
	nodes        map[string]*Node // by key
	history      chooser
	recheckAt    time.Time
	replacedAt   time.Time          // when a leader was last found to have a successor
	resolved     time.Time          // the last lookup
	announceNode context.CancelFunc // ends View.NodeUp
	lookupErr    error
	cannotResend bool // has been logged
}

// New returns a watcher, or the error of cfg.Targets. port may be nil.
func New(cfg Config, port Port, sessions Sessions) (*Watcher, error) {
	targets, err := cfg.Targets()
	if err != nil {
		return nil, err
	}
	if cfg.Dial == nil {
		cfg.Dial = dialTCP
	}
	now := time.Now()
	w := &Watcher{
		cfg: cfg, port: port, sessions: sessions, targets: targets, names: resolve.Resolver{Lookup: cfg.Lookup, Log: cfg.Log},
		sweepNow: newSignal(), resolveNow: newSignal(), reloadNow: newSignal(), retargetNow: newSignal(), refreshing: make(chan struct{}, 1),
		addresses: map[string]*address{}, nodes: map[string]*Node{}, recheckAt: now.Add(mathrand.N(timers.Recheck)),
	}
	rand.Read(w.self.ID[:])
	if port != nil {
		w.self = port.Self()
	}
	first := &View{outage: outage{patience: timers.Patience(cfg.Timeout)}.next(facts{now: now})}
	first.current, first.outdate = context.WithCancel(context.Background())
	first.NodeUp, w.announceNode = context.WithCancel(context.Background())
	w.current.Store(first)
	w.pulse.Store(&pulse{at: now})
	return w, nil
}

// View returns the latest view.
func (w *Watcher) View() *View { return w.current.Load() }

// Reload has the certificates read now, and tried at every address.
func (w *Watcher) Reload() { w.reloadNow.send() }

// Retarget has the targets read and the nodes probed now.
func (w *Watcher) Retarget() { w.retargetNow.send() }

// lock takes w.mu. It is where a simulated freeze stops the goroutines that a timer has woken.
func (w *Watcher) lock() {
	if w.cfg.AwaitThaw != nil {
		w.cfg.AwaitThaw()
	}
	w.mu.Lock()
}

// signal wakes one goroutine. A sender never waits.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}
