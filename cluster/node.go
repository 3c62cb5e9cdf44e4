package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/recovery"
	"limitd/fsm"
	"limitd/snapshot"
)

// Node is one member of the cluster. Its methods may be used by many goroutines
// at once.
type Node struct {
	cfg     Config
	clock   Clock
	awake   *clock.Awake
	log     *slog.Logger
	handler Handler

	lock     *os.File
	store    string // that keeps the log
	raftID   string
	disk     *logstore.Disk
	logs     *logstore.Store
	snaps    atomic.Pointer[snapshot.Store]
	fsm      *fsm.FSM
	receipts receipts
	peers    *peer.Port
	trans    *transport
	pacing   pacing // of snapshots that are read or installed
	cache    *raft.LogCache
	stored   raft.Configuration // what the stores held at Open
	logged   peer.Identity      // that of the log at Open, if it holds the beginning
	raft     atomic.Pointer[raft.Raft]

	configs  configurations
	joining  joining
	caller   atomic.Pointer[peer.Hello] // the first node with a cluster that called
	changing chan struct{}              // holds one token while the membership is being changed
	removed  removal

	turn     chan struct{} // holds one token while a batch is decided and in flight
	turnTerm uint64        // of the turn
	lead     atomic.Pointer[leadership]
	leadMu   sync.Mutex // orders publishing a leadership and losing it

	reads         versions
	acks          acks
	votesFrom     int64 // boot clock; no vote is granted earlier
	arrivals      arrivals
	followerClock atomic.Pointer[followerClock]
	leaderNews    broadcast

	committed    atomic.Int64 // boot clock of the newest batch that took effect here
	returned     atomic.Int64 // boot clock when a follower that was out of reach had last caught up
	transferring atomic.Bool
	transferred  atomic.Int64  // boot clock of the end of the newest transfer, or of the newest order to lead
	refusedSince atomic.Int64  // how long the process had run when raft began to refuse writes for a transfer
	boundedBases atomic.Uint64 // how often a clock of a leadership was too far ahead
	diskFree     atomic.Int64
	diskLow      atomic.Bool // of this node
	votersLow    atomic.Bool // of so many voters that a majority would be lost
	polled       pollCache

	background sync.WaitGroup
	stopping   chan struct{}
	halted     chan struct{} // closed when the node must not go on
	haltOnce   sync.Once
	started    bool
	closeOnce  sync.Once
	closeErr   error
}

// Open takes the data directory, opens and checks the stores, and loads nothing
// yet: FSM may be used, Start must follow. An error says what is wrong with the
// configuration or which file, and what to do.
func Open(cfg Config, h Handler) (*Node, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, clock: cfg.Clock, log: cfg.Logger, handler: h,
		reads:    ownVersions,
		turn:     make(chan struct{}, 1),
		changing: make(chan struct{}, 1),
		stopping: make(chan struct{}),
		halted:   make(chan struct{}),
	}
	n.awake = clock.NewAwake(n.clock, cfg.Heartbeat)
	n.receipts.clock = n.clock
	n.pacing.off = cfg.NoPacing
	n.disk = logstore.NewDisk(n.clock, n.fatal)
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
		return fmt.Errorf("make data directory: %w", err)
	}
	if _, _, err := logstore.CheckKind(dir, n.cfg.LogStore); err != nil {
		return err
	}
	if n.lock, err = lockDir(dir); err != nil {
		return err
	}
	if err := n.openLog(dir); err != nil {
		return err
	}
	if err := n.openSnapshots(dir); err != nil {
		return err
	}
	n.holdVotes()
	n.acks.self = n.serverID()
	if err := n.joining.load(dir); err != nil {
		return err
	}
	if err := n.checkContinuity(); err != nil {
		return err
	}
	if err := n.findLineage(); err != nil {
		return err
	}
	m, _ := n.snapshots().Meta()
	return n.logs.CheckReadable(m.Index, n.reads.entry)
}

// SetHandler sets the handler of payloads from other nodes, before Start.
func (n *Node) SetHandler(h Handler) { n.handler = h }

// FSM is the replicated state, from Open on. It is empty until Start has loaded
// the snapshot.
func (n *Node) FSM() *fsm.FSM { return n.fsm }

// Start opens the peer port and loads the state. It returns before a leader is
// known; a cluster of one leads by then or a moment later. Before a node founds a
// cluster of one it listens for FoundingWait.
func (n *Node) Start() error {
	if n.started {
		return errors.New("the node is started already")
	}
	n.started = true
	var err error
	n.peers, err = peer.Listen(peer.Config{
		Listen: n.cfg.self().Peer, Advertise: n.cfg.self().Peer, RaftID: n.raftID, Insecure: n.cfg.Insecure, Network: n.cfg.Network, Clock: n.clock,
		Identity: n.allegiance, Lookup: n.lookup, Known: n.known, Hello: n.noteHello, Logger: n.log,
		Handlers: map[uint8]peer.Handler{
			peer.KindForward: n.answerForward,
			peer.KindStatus:  answerStatus(n.ownStatus),
			peer.KindReceipt: n.answerReceipt,
			peer.KindChange:  n.answerChange,
			peer.KindInvite:  n.answerInvite,
		},
	})
	if err != nil {
		return err
	}
	n.background.Go(func() { n.awake.Run(n.stopping) })
	n.checkDisk()
	if n.empty() {
		err = n.enterCluster()
	} else {
		if n.cfg.Join != nil {
			n.log.Info("this node has been a member before: it does not ask to join", "raft_id", n.raftID)
		}
		err = n.startRaft(nil)
	}
	if err != nil {
		return err
	}
	n.background.Go(n.watch)
	n.background.Go(n.maintain)
	n.background.Go(n.proposeTicks)
	n.background.Go(n.keepReceipts)
	n.background.Go(n.poll)
	n.background.Go(n.promoteCaughtUp)
	n.background.Go(n.followMembership)
	return nil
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
	n.haltOnce.Do(func() {
		close(n.halted)
		n.leadMu.Lock()
		n.lead.Store(nil)
		n.leadMu.Unlock()
		err = n.mend(err)
		n.log.Error("the node stops", "error", err)
		n.cedeAtTheEnd()
		if n.peers != nil {
			n.peers.Sever() // a disk that hangs may keep the process, and others would wait for its answers
		}
		n.cfg.Fatal(err)
	})
}

// Close stops the node. It is a plain stop: the node stays a member.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		close(n.stopping)
		if r := n.raft.Load(); r != nil {
			n.stopRaft(r)
		}
		if n.peers != nil {
			n.closeErr = errors.Join(n.closeErr, n.peers.Close())
		}
		rest := make(chan error, 1)
		go func() { rest <- n.settle() }()
		select {
		case err := <-rest:
			n.closeErr = errors.Join(n.closeErr, err)
		case <-time.After(shutdownTime):
			n.closeErr = errors.Join(n.closeErr, fmt.Errorf("close %s: the disk has not answered for %s; what was promised is on it", n.cfg.DataDir, shutdownTime))
		}
	})
	return n.closeErr
}

// settle ends what still runs, and closes the stores.
func (n *Node) settle() error {
	n.background.Wait()
	var err error
	if s := n.snapshots(); s != nil && n.disk.Failed() == nil && !n.isHalted() {
		err = s.SaveLocal()
	}
	return errors.Join(err, n.closeStores())
}

// closeStores closes what is open.
func (n *Node) closeStores() error {
	var errs []error
	if s := n.snapshots(); s != nil {
		errs = append(errs, s.Close())
	}
	if n.logs != nil {
		errs = append(errs, n.logs.Close())
	}
	if n.lock != nil {
		errs = append(errs, n.lock.Close())
	}
	return errors.Join(errs...)
}

func (n *Node) isHalted() bool {
	select {
	case <-n.halted:
		return true
	default:
		return false
	}
}

// serverID is this node's raft id as raft wants it.
func (n *Node) serverID() raft.ServerID { return raft.ServerID(n.raftID) }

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
