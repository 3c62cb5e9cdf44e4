package membership

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
	"limitd/fsm"
	"limitd/snapshot"
)

// The node that an operator asks to start a cluster is its founder. It needs the consent of every
// node that it finds and that could vote, and a node gives that to one founder only, on disk. So two
// founders that find any node in common cannot both succeed. Founders ask in the order of the Raft
// IDs, so that of two who find the same nodes, one gets all and the other none.

// ErrClusterExists is why cluster.Node.Init changes nothing.
var ErrClusterExists = errors.New("a cluster already exists")

// InitOptions are those of cluster.Node.InitWith.
type InitOptions struct {
	Backup io.ReadSeeker
	Lost   []string  // IP addresses not to wait for, because the operator knows that no node runs there
	Time   int64     // the present cluster time, which a new shard takes from its source; 0: by the wall clocks
	Guard  InitGuard // may be nil
}

// InitGuard can refuse a cluster for reasons that the nodes do not know.
type InitGuard interface {
	// Check is called once the voters are found, and before they are bound to this founder.
	Check() error
	// Claim is called last, when all have consented.
	Claim() error
}

// InitWith starts a cluster of the discovered nodes. Those beyond Config.Voters join it as spares.
// It does not wait for a leader.
func (ms *Manager) InitWith(o InitOptions) error {
	backup, began := o.Backup, ms.Clock.Boot()
	ctx, cancel := ms.Life.Timeout(attemptTime)
	defer cancel()
	release, err := ms.lockChanges(ctx)
	if err != nil {
		return err
	}
	defer release()
	if err := ms.CheckFounder(); err != nil {
		return err
	}
	nodes, err := ms.firstNodes(o.Lost)
	if err != nil {
		return err
	}
	if backup != nil {
		if err := readFromStart(backup, verifyBackup); err != nil {
			return fmt.Errorf("invalid backup: %w", err)
		}
	}
	if o.Guard != nil {
		if err := o.Guard.Check(); err != nil {
			return err
		}
	}
	var first raft.Configuration
	vacant := ms.Cfg.Voters - 1 // the founder votes, because only it has the backup
	for _, s := range nodes {
		at := o.Time
		if at != 0 {
			at += ms.Clock.Boot() - began
		}
		if err := ms.askConsent(s, at); err != nil {
			return err
		}
		if s.RaftID != ms.replica.RaftID {
			if vacant == 0 {
				continue
			}
			vacant--
		}
		first.Servers = append(first.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(s.RaftID), Address: raft.ServerAddress(s.Peer)})
	}
	if o.Guard != nil {
		if err := o.Guard.Claim(); err != nil {
			return err
		}
	}
	if !ms.joining.found() {
		return ErrClusterExists // it has just invited this node
	}
	ms.Log.Info("bootstrapping cluster as requested", "servers", fmt.Sprint(first.Servers), "from_backup", backup != nil)
	if backup == nil {
		err = ms.node.StartRaft(&first)
	} else {
		err = readFromStart(backup, func(r io.Reader) error { return ms.node.StartFromBackup(r, first) })
	}
	if err != nil && !errors.Is(err, ErrStopped) {
		ms.Life.Fatal(err)
	}
	return err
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

// CheckFounder returns why this node cannot be among the first voters of a cluster.
func (ms *Manager) CheckFounder() error {
	switch {
	case ms.replica.Raft() != nil || !ms.replica.Empty():
		return ErrClusterExists
	case ms.Cfg.Discover == nil:
		return fmt.Errorf("%s was not started with --discover, and such nodes form their cluster without this command", ms.Cfg.ID)
	case ms.Cfg.NonVoter:
		return fmt.Errorf("%s was started with --non-voter: give the address of a node that is to vote", ms.Cfg.ID)
	}
	return nil
}

// sawCluster reports whether this empty node has ever heard of a cluster, which may only be out of reach.
func (ms *Manager) sawCluster() bool {
	return ms.Joins() || ms.caller.Load() != nil
}

func errSawCluster(id string) error {
	return fmt.Errorf("%s has seen a cluster, which may still be running. If it is gone for good, stop all nodes, then start empty ones, and run `limitd cluster init --from FILE` with its backup", id)
}

// firstNodes returns this node and the discovered ones that could vote, if they can start a cluster.
func (ms *Manager) firstNodes(lost []string) ([]*peerview.Status, error) {
	found := ms.askNeighbours(lost...)
	if slices.ContainsFunc(found.nodes, func(s *peerview.Status) bool { return !s.Empty }) {
		return nil, ErrClusterExists
	}
	if len(found.failures) > 0 {
		return nil, reconfig.NotNow("not every node could be asked: %s. If none of your nodes runs at an address any more, pass that HOST:PORT to --lost", strings.Join(found.failures, "; "))
	}
	var nodes []*peerview.Status
	var names []string
	for _, s := range append(found.nodes, new(ms.node.OwnStatus())) {
		id := datadir.NodeID(s.RaftID)
		switch {
		case s.SawCluster:
			return nil, errSawCluster(id)
		case s.NonVoter:
			continue
		case s.Voters != ms.Cfg.Voters:
			return nil, fmt.Errorf("%s has --voters %d and %s has %d: start all nodes with the same --discover and --voters", id, s.Voters, ms.Cfg.ID, ms.Cfg.Voters)
		case slices.Contains(names, id):
			return nil, fmt.Errorf("two nodes have the ID %s: give each its own --node, or omit that flag", id)
		case s.Stopping:
			return nil, reconfig.NotNow("%s is stopping", id)
		}
		nodes = append(nodes, s)
		names = append(names, id)
	}
	if len(nodes) < ms.Cfg.Voters {
		return nil, reconfig.NotNow("a new cluster needs %d nodes, and --discover leads to %d (%s): start more", ms.Cfg.Voters, len(nodes), strings.Join(names, ", "))
	}
	if len(nodes) > ms.Cfg.Voters && len(ms.peers.Discovered()) >= partialAnswer { // another founder may find only other nodes
		return nil, reconfig.NotNow("--discover leads to %d nodes, and DNS may hide further ones: scale down to %d until the cluster has started", len(nodes), ms.Cfg.Voters)
	}
	slices.SortFunc(nodes, byRaftID)
	return nodes, nil
}

// askConsent has a node accept this one as its founder, and the cluster time at unless that is 0.
func (ms *Manager) askConsent(s *peerview.Status, at int64) error {
	if s.RaftID == ms.replica.RaftID {
		return ms.consent(s.RaftID, s.RaftID, at)
	}
	request := ms.replica.RaftID + " " + s.RaftID
	if at != 0 {
		request += fmt.Sprint(" ", at)
	}
	reply, o := ms.peers.Port.CallAnyone(s.Peer, peer.KindFound, []byte(request), inviteTimeout)
	if o != fsm.Applied {
		return reconfig.NotNow("%s does not answer at the address that it advertises, %s", datadir.NodeID(s.RaftID), s.Peer)
	}
	if len(reply) > 0 {
		return reconfig.NotNow("%s", reply)
	}
	ms.peers.NotePolled(*s) // the first feature level depends on what it reads
	return nil
}

// AnswerFound handles peer.KindFound.
func (ms *Manager) AnswerFound(payload []byte, _ time.Duration, reply func([]byte)) {
	founder, rest, _ := strings.Cut(string(payload), " ")
	receiver, digits, _ := strings.Cut(rest, " ")
	at, _ := strconv.ParseInt(digits, 10, 64)
	ms.Life.Go(func() {
		if err := ms.consent(founder, receiver, at); err != nil {
			reply([]byte(err.Error()))
			return
		}
		reply([]byte{})
	})
}

func (ms *Manager) consent(founder, receiver string, at int64) error {
	if receiver != ms.replica.RaftID {
		return fmt.Errorf("%s answers at the address of %s: check --advertise", ms.replica.RaftID, receiver)
	}
	ms.joining.mu.Lock()
	defer ms.joining.mu.Unlock()
	if err := ms.CheckFounder(); err != nil {
		return err
	}
	if ms.sawCluster() {
		return errSawCluster(ms.Cfg.ID)
	}
	if at != 0 { // any voter may win the first election, and goes on from its sample
		ms.samples.Record(at, ms.Clock.Boot(), 0)
	}
	ms.hasFounder.Store(true)
	accepted, err := datadir.AcceptFounder(ms.Cfg.DataDir, founder)
	if err == nil && accepted != founder {
		return reconfig.NotNow("%s has begun to start a cluster with %s: repeat the command with that node's address, or replace the empty nodes if it is gone", datadir.NodeID(accepted), ms.Cfg.ID)
	}
	return err
}
