package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/recovery"
	"limitd/fsm"
	"limitd/snapshot"
)

// Node is one member of the cluster. It is safe for concurrent use.
type Node struct {
	cfg     Config
	clock   Clock
	awake   *clock.Awake
	log     *slog.Logger
	handler Handler

	lock  *os.File // on the data directory
	disk  *logstore.Disk
	cache *raft.LogCache

	life      *lifecycle
	replica   *replica
	peers     *peerView
	lead      *leaderState
	formats   *formatVersions
	samples   *clustertime.Samples
	clocks    *voterClocks
	time      *clustertime.Keeper
	lease     *readLease
	proposer  *proposer
	notices   *notices
	transfers *transfers
	failover  *failover
	detector  *detector
	outage    *outage
	trips     *roundTrips
	reach     *reachability
	slow      *slowLeader
	health    *health
	compactor *compactor
	members   *membership
	history   *history

	startedAt   int64 // wall clock
	startedBoot int64
	started     bool
	wasReady    atomic.Bool
	restarting  atomic.Bool
	directing   atomic.Int32 // calls of Recover that are giving their orders
	closeOnce   sync.Once
	closeErr    error
}

// newNode connects the parts of a node. Each part holds only parts created before it;
// calls in the other direction go through function fields.
func newNode(cfg Config) *Node {
	n := &Node{cfg: cfg, clock: cfg.Clock, log: cfg.Logger, startedAt: cfg.Clock.Wall(), startedBoot: cfg.Clock.Boot()}
	n.awake = clock.NewAwake(n.clock, cfg.Heartbeat)
	n.disk = logstore.NewDisk(n.clock, n.fatal)
	n.life = &lifecycle{fatal: n.fatal, stopping: make(chan struct{}), halted: make(chan struct{}), ended: make(chan struct{})}
	n.replica = &replica{cfg: &n.cfg, disk: n.disk}
	n.lead = &leaderState{clock: n.clock, life: n.life, replica: n.replica}
	n.peers = &peerView{
		cfg: &n.cfg, clock: n.clock, life: n.life, replica: n.replica, lead: n.lead,
		onStatus:  func(s *peerStatus) { n.formats.learnLevel(s) },
		isRemoved: func() bool { return n.members.removed.reason() != nil },
	}
	n.peers.credentials.Store(cfg.TLS)
	n.formats = &formatVersions{
		cfg: &n.cfg, log: n.log, replica: n.replica, peers: n.peers, lead: n.lead,
		reads: ownVersions,
	}
	n.samples = clustertime.NewSamples(n.clock)
	n.clocks = &voterClocks{cfg: &n.cfg, clock: n.clock, replica: n.replica, peers: n.peers, samples: n.samples}
	n.time = clustertime.NewKeeper(n.clock, n.log, n.samples, n.clocks)
	n.lease = &readLease{
		cfg: &n.cfg, clock: n.clock, awake: n.awake, replica: n.replica, peers: n.peers,
		lead: n.lead, formats: n.formats, time: clustertime.NewFollower(cfg.Heartbeat),
	}
	n.failover = &failover{
		cfg: &n.cfg, clock: n.clock, log: n.log, life: n.life, replica: n.replica, peers: n.peers,
		formats: n.formats, hangups: make(chan struct{}, 1), silences: make(chan struct{}, 1),
	}
	n.detector = &detector{
		cfg: &n.cfg, clock: n.clock, log: n.log, life: n.life, replica: n.replica, peers: n.peers,
		lead: n.lead, lease: n.lease, failover: n.failover, backoff: silenceBackoff{base: cfg.SilenceTimeout},
		pollNow: make(chan struct{}, 1),
	}
	n.proposer = &proposer{
		cfg: &n.cfg, clock: n.clock, log: n.log, life: n.life, replica: n.replica,
		lead: n.lead, formats: n.formats, time: n.time, lease: n.lease,
		turn: make(chan struct{}, 1),
	}
	n.notices = &notices{
		cfg: &n.cfg, clock: n.clock, life: n.life, replica: n.replica, peers: n.peers,
		lease: n.lease, proposer: n.proposer, stopping: map[raft.ServerID]int64{},
	}
	n.transfers = &transfers{
		cfg: &n.cfg, clock: n.clock, awake: n.awake, life: n.life, replica: n.replica,
		peers: n.peers, lead: n.lead, lease: n.lease, proposer: n.proposer, notices: n.notices,
	}
	n.outage = &outage{cfg: &n.cfg, clock: n.clock, awake: n.awake, peers: n.peers, lead: n.lead, lease: n.lease, failover: n.failover, detector: n.detector}
	n.trips = &roundTrips{cfg: &n.cfg, clock: n.clock, life: n.life, replica: n.replica, peers: n.peers, detector: n.detector}
	n.reach = &reachability{
		clock: n.clock, log: n.log, life: n.life, replica: n.replica, peers: n.peers,
		lead: n.lead, transfers: n.transfers, trips: n.trips, detector: n.detector,
	}
	n.slow = &slowLeader{
		cfg: &n.cfg, clock: n.clock, log: n.log, disk: n.disk, life: n.life, replica: n.replica,
		peers: n.peers, lead: n.lead, transfers: n.transfers,
	}
	n.health = &health{
		cfg: &n.cfg, clock: n.clock, awake: n.awake, log: n.log, disk: n.disk, life: n.life,
		replica: n.replica, peers: n.peers, lead: n.lead, clocks: n.clocks, lease: n.lease,
		proposer: n.proposer, transfers: n.transfers,
	}
	n.compactor = &compactor{
		cfg: &n.cfg, clock: n.clock, log: n.log, life: n.life, replica: n.replica, lease: n.lease,
		health: n.health, mend: n.mend, pacing: pacing{off: cfg.NoPacing},
	}
	n.members = &membership{
		cfg: &n.cfg, clock: n.clock, awake: n.awake, log: n.log, disk: n.disk, life: n.life,
		replica: n.replica, peers: n.peers, lead: n.lead, formats: n.formats, lease: n.lease,
		proposer: n.proposer, transfers: n.transfers, startRaft: n.startRaft, ownStatus: n.ownStatus, rejoinIfAway: n.rejoinIfAway,
		changing: make(chan struct{}, 1), samples: n.samples,
	}
	n.history = &history{
		cfg: &n.cfg, clock: n.clock, log: n.log, life: n.life, replica: n.replica, peers: n.peers,
		isOwn: n.members.believed, hasLeader: n.current,
	}
	return n
}

// Open takes the data directory, opens and checks the stores, and loads nothing
// yet: FSM may be used, Start must follow. An error says what is wrong with the
// configuration or which file, and what to do.
func Open(cfg Config, h Handler) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := newNode(cfg)
	n.handler = h
	n.wasReady.Store(cfg.WasReady)
	if err := n.openStores(); err != nil {
		n.closeStores()
		return nil, n.mend(datadir.WrapVersion(err))
	}
	return n, nil
}

// openStores opens what is in the data directory, and refuses what does not fit
// together.
func (n *Node) openStores() (err error) {
	dir := n.cfg.DataDir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	if err := recovery.Discard(dir, formatJoining(intentOf(n.cfg.NonVoter))); err != nil {
		return err
	}
	if _, _, err := logstore.CheckKind(dir, n.cfg.LogStore); err != nil {
		return err
	}
	if n.lock, err = lockDir(dir); err != nil {
		return err
	}
	if err := datadir.CheckSuperseded(dir); err != nil {
		return err
	}
	n.history.loadSource()
	if err := n.openLog(dir); err != nil {
		return err
	}
	if err := n.openSnapshots(dir); err != nil {
		return err
	}
	n.lease.holdVotes()
	n.lease.acks.self = n.replica.serverID()
	if err := n.members.joining.load(dir); err != nil {
		return err
	}
	if err := n.checkContinuity(); err != nil {
		return err
	}
	if err := n.replica.findLineage(); err != nil {
		return err
	}
	m, _ := n.replica.snapshots().Meta()
	if err := n.replica.logs.CheckReadable(m.Index, n.formats.reads.entry); err != nil {
		return err
	}
	return n.formats.hold()
}

// SetHandler sets the handler of payloads from other nodes, before Start.
func (n *Node) SetHandler(h Handler) { n.handler = h }

// FSM is the replicated state, from Open on. It is empty until Start has loaded
// the snapshot.
func (n *Node) FSM() *fsm.FSM { return n.replica.fsm }

// Start opens the peer port and loads the state. It returns before a leader is
// known; a cluster of one leads by then or a moment later. Before a node founds a
// cluster of one it listens for FoundingWait. The error may be an [ErrSuperseded].
func (n *Node) Start() error {
	if n.started {
		return errors.New("node already started")
	}
	n.started = true
	var err error
	n.peers.port, err = peer.Listen(peer.Config{
		Listen: cmp.Or(n.cfg.PeerListen, n.cfg.self().Peer), Advertise: n.cfg.self().Peer, TLS: n.cfg.TLS,
		RaftID: n.replica.raftID, Insecure: n.cfg.Insecure, Network: n.cfg.Network, Distance: n.cfg.Distance, Clock: n.clock,
		Identity: n.members.allegiance, Lookup: n.replica.lookup, Known: n.replica.known, Hello: n.noteHello, Logger: n.log,
		HungUp: n.failover.hungUp,
		Handlers: map[uint8]peer.Handler{
			peer.KindForward: n.answerForward,
			peer.KindStatus:  answerStatus(n.ownStatus),
			peer.KindReceipt: n.clocks.answer,
			peer.KindChange:  n.members.answerChange,
			peer.KindInvite:  n.members.answerInvite,
			peer.KindFound:   n.members.answerFound,
			peer.KindPing:    n.reach.answerPing,
			peer.KindNotice:  n.notices.answer,
			peer.KindRestart: n.answerRestart,
		},
	})
	if err != nil {
		return err
	}
	n.life.background.Go(func() { n.awake.Run(n.life.stopping) })
	n.health.checkDisk()
	if n.replica.empty() {
		err = n.members.enterCluster()
	} else {
		if n.cfg.Join != nil {
			n.log.Info("node already has cluster state; skipping join", "raft_id", n.replica.raftID)
		}
		if err = n.history.checkAtStart(); err == nil {
			err = n.startRaft(nil)
		}
	}
	if err != nil {
		return err
	}
	n.life.background.Go(n.health.watch)
	n.life.background.Go(n.maintain)
	n.life.background.Go(n.watchService)
	n.life.background.Go(n.proposeTicks)
	n.life.background.Go(n.saveClockSamples)
	n.life.background.Go(n.poll)
	n.life.background.Go(n.history.watch)
	n.life.background.Go(n.failover.watch)
	if n.cfg.SilenceTimeout > 0 {
		n.life.background.Go(n.detector.run)
		n.life.background.Go(n.pingLeader)
	}
	if n.cfg.Discover != nil {
		n.life.background.Go(n.peers.keepResolving)
	}
	n.life.background.Go(n.members.promoteCaughtUp)
	n.life.background.Go(n.members.keepVoters)
	n.life.background.Go(n.members.followMembership)
	n.life.background.Go(n.members.registerAddress)
	return nil
}

func (n *Node) noteHello(h peer.Hello) {
	n.members.noteHello(h)
	n.history.noteHello(h)
}

// answerForward handles peer.KindForward.
func (n *Node) answerForward(payload []byte, timeout time.Duration, reply func([]byte)) {
	if n.handler == nil {
		reply(nil)
		return
	}
	n.handler(payload, timeout, reply)
}

// fatal stops the use of the node: it cannot go on without risking what it
// promised.
func (n *Node) fatal(err error) {
	n.life.haltOnce.Do(func() {
		close(n.life.halted)
		n.life.end()
		n.lead.revoke(func() {})
		err = n.mend(err)
		n.log.Error("fatal error; stopping node", "error", err)
		n.transfers.cedeAtTheEnd()
		if n.peers.port != nil {
			n.peers.port.Sever() // a disk that hangs may keep the process, and others would wait for its answers
		}
		n.cfg.Fatal(err)
	})
}

// Close stops the node. It is a plain stop: the node stays a member.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		close(n.life.stopping)
		n.life.end()
		if r := n.replica.raft.Load(); r != nil {
			n.stopRaft(r)
		}
		if n.peers.port != nil {
			n.closeErr = errors.Join(n.closeErr, n.peers.port.Close())
		}
		rest := make(chan error, 1)
		go func() { rest <- n.settle() }()
		select {
		case err := <-rest:
			n.closeErr = errors.Join(n.closeErr, err)
		case <-time.After(shutdownTime):
			n.closeErr = errors.Join(n.closeErr, fmt.Errorf("close %s: the disk did not respond within %s; acknowledged writes are already stored", n.cfg.DataDir, shutdownTime))
		}
	})
	return n.closeErr
}

// settle ends what still runs, and closes the stores.
func (n *Node) settle() error {
	n.life.background.Wait()
	var err error
	if s := n.replica.snapshots(); s != nil && n.disk.Failed() == nil && !n.life.isHalted() {
		err = s.SaveLocal()
	}
	if errors.Is(err, snapshot.ErrClosed) { // by a start that found it damaged, whose advice must be the last line
		err = nil
	}
	return errors.Join(err, n.closeStores())
}

// closeStores closes what is open.
func (n *Node) closeStores() error {
	var errs []error
	if s := n.replica.snapshots(); s != nil {
		errs = append(errs, s.Close())
	}
	if n.replica.logs != nil {
		errs = append(errs, n.replica.logs.Close())
	}
	if n.lock != nil {
		errs = append(errs, n.lock.Close())
	}
	return errors.Join(errs...)
}

// lockDir takes the data directory for a node, unless an offline command on it was
// interrupted.
func lockDir(dir string) (*os.File, error) {
	f, err := datadir.Lock(dir)
	if err == nil {
		if err = recovery.CheckFinished(dir); err != nil {
			f.Close()
		}
	}
	if err != nil {
		return nil, err
	}
	return f, nil
}
