package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/recovery"
	"limitd/cluster/internal/replica"
)

// With Config.Discover, a name stands for the other nodes. It may lead to only some of them, to dead
// machines, or to none. So an empty node joins the cluster that it finds there, but never concludes
// that there is none: only an operator does, with Node.Init.

const (
	waitReminder = time.Minute
	// partialAnswer is the number of addresses from which a name may have further ones. Route 53 gives eight at most.
	partialAnswer = 8
)

// neighbours is what answers at the discovered addresses.
type neighbours struct {
	nodes    []*peerview.Status // distinct, without this node, by Raft ID
	failures []string           // why the name or an address gave no answer
}

// askNeighbours asks the discovered addresses, and the leader that has invited this node.
// No answer from one of the hosts in lost is no failure.
func (ms *Manager) askNeighbours(lost ...string) (found neighbours) {
	if err := ms.peers.Resolve(); err != nil {
		found.failures = append(found.failures, err.Error())
	}
	addrs := ms.peers.Discovered()
	if _, leader := ms.joining.state(); leader != "" && !slices.Contains(addrs, leader) {
		addrs = append(addrs, leader)
	}
	ctx, cancel := ms.Life.Timeout(pollTimeout)
	defer cancel()
	answers := peerview.AskAsStranger(ctx, ms.peers.Port, addrs, pollTimeout)
	for range addrs {
		a := <-answers
		if a.Err != nil {
			mayServe := refusedByNode(a.Err) && !slices.Contains(lost, a.Member.Peer) // only the whole address overrides that
			if mayServe || !isNamed(lost, a.Member.Peer) {
				found.failures = append(found.failures, a.Err.Error())
			}
		} else if a.Status.RaftID != ms.replica.RaftID {
			found.nodes = append(found.nodes, a.Status)
		}
	}
	slices.Sort(found.failures)
	slices.SortFunc(found.nodes, byRaftID)
	found.nodes = slices.CompactFunc(found.nodes, func(a, b *peerview.Status) bool { return a.RaftID == b.RaftID })
	return found
}

// isNamed reports whether a list has an item or, if that is an address, its host.
func isNamed(list []string, item string) bool {
	host, _, err := net.SplitHostPort(item)
	return slices.Contains(list, item) || (err == nil && slices.Contains(list, host))
}

func byRaftID(a, b *peerview.Status) int { return strings.Compare(a.RaftID, b.RaftID) }

// cluster returns the status with the newest configuration, or nil if no node has a cluster.
// The error says that they have more than one.
func (found neighbours) cluster() (newest *peerview.Status, err error) {
	var first *peerview.Status
	for _, s := range found.nodes {
		if len(s.Servers) > 0 && s.NewerThan(newest) {
			newest = s
		}
		if s.ClusterID == "" {
			continue
		}
		if first == nil {
			first = s
		}
		if s.ClusterID != first.ClusterID || s.Generation != first.Generation {
			err = fmt.Errorf("%s at %s and %s at %s belong to different clusters, so this node joins neither: compare them with `limitd cluster nodes`",
				datadir.NodeID(first.RaftID), first.Resp, datadir.NodeID(s.RaftID), s.Resp)
		}
	}
	return newest, err
}

// discover runs on an empty node until Raft runs or the node stops.
func (ms *Manager) discover() {
	var logged string
	var loggedAt time.Time
	for pause := time.Duration(0); ms.Life.Sleep(pause) && ms.replica.Raft() == nil; {
		told, err := ms.seekMembership(ms.askNeighbours())
		if told != nil {
			ms.runAsMember(told)
			return
		}
		if err == nil {
			pause = pollEvery / 4
			continue
		}
		pause = askAgain / 2
		ms.waitingFor.Store(err.Error())
		if err.Error() != logged || time.Since(loggedAt) >= waitReminder {
			logged = err.Error()
			loggedAt = time.Now()
			ms.Log.Info("waiting for the cluster", "reason", err)
		}
	}
}

// seekMembership returns a status that lists this node as a member. Without one, it asks the leader
// to add this node. If the leader agrees, both results are nil, and the next round finds the status.
func (ms *Manager) seekMembership(found neighbours) (told *peerview.Status, err error) {
	newest, err := found.cluster()
	if newest == nil {
		return nil, ms.noClusterFound(found)
	}
	if err == nil {
		self, listed := replica.FindServer(newest.Configuration(), ms.replica.RaftID)
		if listed && (newest.IsFinal() || self.Suffrage == raft.Voter) { // an empty voter is one of the first, whom the first commit needs
			return newest, nil
		}
	}
	// The marker says that this node has seen a cluster, so that it never helps to found another.
	if err = errors.Join(err, ms.joining.begin(ms.Cfg.NonVoter)); err != nil {
		return nil, err
	}
	addrs := []string{newest.Peer} // the nodes that have answered come first, because a dead machine costs a timeout
	for _, s := range found.nodes {
		if s.Leads {
			addrs[0] = s.Peer
		}
	}
	for _, s := range newest.Servers {
		addrs = append(addrs, s.Peer)
	}
	return nil, ms.askToJoin(addrs)
}

func (ms *Manager) noClusterFound(found neighbours) error {
	if recovery.HasDiscarded(ms.Cfg.DataDir) {
		return errors.New("no cluster was found. Keep this node: the directory `discarded` in its data directory may have the last copy of the data; see docs/recovery.md")
	}
	if len(found.failures) > 0 {
		return fmt.Errorf("no cluster was found, and not every node could be asked: %s", strings.Join(found.failures, "; "))
	}
	if ms.sawCluster() {
		return fmt.Errorf("no cluster was found: %w", errSawCluster(ms.Cfg.ID))
	}
	if url := ms.Cfg.BackupURL; url != "" {
		return fmt.Errorf("no cluster was found: restore a lost one with `limitd cluster init --from %s`. A first one needs `limitd cluster init` or --init-once", url)
	}
	return errors.New("no cluster was found: restore a lost one with `limitd cluster init --from FILE`, or start an empty one with `limitd cluster init`")
}

func (ms *Manager) runAsMember(told *peerview.Status) {
	release, err := ms.lockChanges(context.Background()) // Init may be starting Raft
	if err != nil {
		return
	}
	defer release()
	if ms.replica.Raft() != nil {
		return
	}
	ms.peers.NotePolled(*told)
	ms.noteTold(told)
	ms.Log.Info("membership confirmed; starting Raft", "raft_id", ms.replica.RaftID)
	if err := ms.node.StartRaft(nil); err != nil && !errors.Is(err, ErrStopped) {
		ms.Life.Fatal(err)
	}
}
