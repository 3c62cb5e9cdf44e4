package cluster

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/recovery"
	"limitd/fsm"
	"limitd/snapshot"
)

// The node that an operator asks to start a cluster is its founder. It needs the consent of every
// future voter, and a node gives that to one founder only, on disk. So no node is in the first
// configuration of two clusters. Founders ask in the order of the Raft IDs, so that of two who
// find the same nodes, one gets all and the other none.

// ErrClusterExists is why [Node.Init] changes nothing.
var ErrClusterExists = errors.New("a cluster already exists")

// Init starts a cluster whose voters are the nodes that Config.Discover leads to. Its state is that
// of backup, or empty if that is nil. Init does not wait for a leader. An error that wraps
// [ErrNotNow] says which nodes are missing.
func (n *Node) Init(backup io.ReadSeeker) error { return n.InitWith(InitOptions{Backup: backup}) }

// InitOptions are those of [Node.InitWith].
type InitOptions struct {
	Backup io.ReadSeeker
	Lost   []string // IP addresses not to wait for, because the operator knows that no node runs there
	Time   int64    // the present cluster time, which a new shard takes from its source; 0: by the wall clocks
}

// InitWith is Init with options.
func (n *Node) InitWith(o InitOptions) error {
	ms, backup, began := n.members, o.Backup, n.clock.Boot()
	ctx, cancel := n.life.timeout(attemptTime)
	defer cancel()
	release, err := ms.lockChanges(ctx)
	if err != nil {
		return err
	}
	defer release()
	if err := ms.checkFounder(); err != nil {
		return err
	}
	nodes, err := ms.firstVoters(o.Lost)
	if err != nil {
		return err
	}
	if backup != nil {
		if err := readFromStart(backup, verifyBackup); err != nil {
			return fmt.Errorf("invalid backup: %w", err)
		}
	}
	var first raft.Configuration
	for _, s := range nodes {
		at := o.Time
		if at != 0 {
			at += n.clock.Boot() - began
		}
		if err := ms.askConsent(s, at); err != nil {
			return err
		}
		first.Servers = append(first.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.RaftID), Address: raft.ServerAddress(s.Peer)})
	}
	if !ms.joining.found() {
		return ErrClusterExists // it has just invited this node
	}
	n.log.Info("bootstrapping cluster as requested", "servers", fmt.Sprint(first.Servers), "from_backup", backup != nil)
	if backup == nil {
		err = n.startRaft(&first)
	} else {
		err = readFromStart(backup, func(r io.Reader) error { return n.startFromBackup(r, first) })
	}
	if err != nil && !errors.Is(err, errStopped) {
		n.fatal(err)
	}
	return err
}

// CreateUpload returns a file for the backup that [Node.Init] is to get. It disappears when it is closed.
func (n *Node) CreateUpload() (*os.File, error) {
	if err := n.members.checkFounder(); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(n.cfg.DataDir, ".upload")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func readFromStart(f io.ReadSeeker, read func(io.Reader) error) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return read(f)
}

func verifyBackup(r io.Reader) error {
	_, err := snapshot.Inspect(r)
	return err
}

// startFromBackup makes the backup this node's snapshot. The other voters are empty, so only this
// node can win the first election, and it then sends them the snapshot.
func (n *Node) startFromBackup(backup io.Reader, first raft.Configuration) error {
	n.formats.adoptFirstLevel(&first)
	if err := recovery.Install(backup, n.cfg.DataDir, n.replica.snapshots(), first); err != nil {
		return fmt.Errorf("install the backup: %w", err)
	}
	n.history.loadSource()
	return n.startRaft(nil)
}

// checkFounder returns why this node cannot be among the first voters of a cluster.
func (ms *membership) checkFounder() error {
	switch {
	case ms.replica.raft.Load() != nil || !ms.replica.empty():
		return ErrClusterExists
	case ms.cfg.Discover == nil:
		return fmt.Errorf("%s was not started with --discover, and such nodes form their cluster without this command", ms.cfg.ID)
	case ms.cfg.NonVoter:
		return fmt.Errorf("%s was started with --non-voter: give the address of a node that is to vote", ms.cfg.ID)
	}
	return nil
}

// sawCluster reports whether this empty node has ever heard of a cluster, which may only be out of reach.
func (ms *membership) sawCluster() bool {
	return ms.joining.wants() != joinsNot || ms.caller.Load() != nil
}

func errSawCluster(id string) error {
	return fmt.Errorf("%s has seen a cluster, which may still be running. If it is gone for good, stop all nodes, then start empty ones, and run `limitd cluster init --from FILE` with its backup", id)
}

// firstVoters returns this node and the discovered ones, if they are exactly the voters of a new cluster.
// With more than those, two founders could each find enough of them.
func (ms *membership) firstVoters(lost []string) ([]*peerStatus, error) {
	found := ms.askNeighbours(lost...)
	if slices.ContainsFunc(found.nodes, func(s *peerStatus) bool { return !s.Empty }) {
		return nil, ErrClusterExists
	}
	if len(found.failures) > 0 {
		return nil, notNow("not every node could be asked: %s. If none of your nodes runs at an address any more, pass that HOST:PORT to --lost", strings.Join(found.failures, "; "))
	}
	var nodes []*peerStatus
	var names []string
	for _, s := range append(found.nodes, new(ms.ownStatus())) {
		id := datadir.NodeID(s.RaftID)
		switch {
		case s.SawCluster:
			return nil, errSawCluster(id)
		case s.NonVoter:
			continue
		case s.Voters != ms.cfg.Voters:
			return nil, fmt.Errorf("%s has --voters %d and %s has %d: start all nodes with the same --discover and --voters", id, s.Voters, ms.cfg.ID, ms.cfg.Voters)
		case slices.Contains(names, id):
			return nil, fmt.Errorf("two nodes have the ID %s: give each its own --node, or omit that flag", id)
		case s.Stopping:
			return nil, notNow("%s is stopping", id)
		}
		nodes = append(nodes, s)
		names = append(names, id)
	}
	if len(nodes) != ms.cfg.Voters {
		return nil, notNow("a new cluster needs exactly %d nodes, and --discover leads to %d (%s)", ms.cfg.Voters, len(nodes), strings.Join(names, ", "))
	}
	slices.SortFunc(nodes, byRaftID)
	return nodes, nil
}

// askConsent has a node accept this one as its founder, and the cluster time at unless that is 0.
func (ms *membership) askConsent(s *peerStatus, at int64) error {
	if s.RaftID == ms.replica.raftID {
		return ms.consent(s.RaftID, s.RaftID, at)
	}
	request := ms.replica.raftID + " " + s.RaftID
	if at != 0 {
		request += fmt.Sprint(" ", at)
	}
	reply, o := ms.peers.port.CallAnyone(s.Peer, peer.KindFound, []byte(request), inviteTimeout)
	if o != fsm.Applied {
		return notNow("%s does not answer at the address that it advertises, %s", datadir.NodeID(s.RaftID), s.Peer)
	}
	if len(reply) > 0 {
		return notNow("%s", reply)
	}
	ms.peers.notePolled(*s) // the first feature level depends on what it reads
	return nil
}

// answerFound handles peer.KindFound.
func (ms *membership) answerFound(payload []byte, _ time.Duration, reply func([]byte)) {
	founder, rest, _ := strings.Cut(string(payload), " ")
	receiver, digits, _ := strings.Cut(rest, " ")
	at, _ := strconv.ParseInt(digits, 10, 64)
	ms.life.background.Go(func() {
		if err := ms.consent(founder, receiver, at); err != nil {
			reply([]byte(err.Error()))
			return
		}
		reply([]byte{})
	})
}

func (ms *membership) consent(founder, receiver string, at int64) error {
	if receiver != ms.replica.raftID {
		return fmt.Errorf("%s answers at the address of %s: check --advertise", ms.replica.raftID, receiver)
	}
	ms.joining.mu.Lock()
	defer ms.joining.mu.Unlock()
	if err := ms.checkFounder(); err != nil {
		return err
	}
	if ms.sawCluster() {
		return errSawCluster(ms.cfg.ID)
	}
	if at != 0 { // any voter may win the first election, and goes on from its sample
		ms.samples.Record(at, 0)
	}
	accepted, err := datadir.AcceptFounder(ms.cfg.DataDir, founder)
	if err == nil && accepted != founder {
		return notNow("%s has begun to start a cluster with %s: repeat the command with that node's address, or replace the empty nodes if it is gone", datadir.NodeID(accepted), ms.cfg.ID)
	}
	return err
}
