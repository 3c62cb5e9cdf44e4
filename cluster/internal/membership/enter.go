package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
)

// askAgain is the pause between two requests to join.
const askAgain = time.Second

// contactTime is how long a new member waits for its first entries before it checks that it is still a member.
const contactTime = 10 * time.Second

// EnterCluster makes a node with an empty log join a cluster, or bootstrap one with the listed nodes.
func (ms *Manager) EnterCluster() error {
	alone := len(ms.Cfg.Members) == 1
	switch {
	case ms.Cfg.Discover != nil:
		ms.Life.Go(ms.discover)
		return nil
	case ms.Cfg.Join != nil:
		if err := ms.joining.set(intentOf(ms.Cfg.NonVoter)); err != nil {
			return err
		}
		ms.Life.Go(ms.join)
		return nil
	case alone && ms.Joins():
		return fmt.Errorf("this node has an unfinished join (%s): start it with --join and the client address of any member, or remove the file to bootstrap a single-node cluster", ms.joining.path)
	case alone:
		return ms.foundAlone()
	}
	ms.Life.Go(ms.awaitCluster)
	return nil
}

func (ms *Manager) bootstrap() *bootstrap {
	return &bootstrap{
		Self: ms.Self(), RaftID: ms.replica.RaftID, Members: ms.Cfg.Members, Logger: ms.Log,
		Ask:     ms.peers.AskAndNote,
		Joining: ms.joining.state,
		Told:    ms.noteTold,
		Run:     func() error { return ms.node.StartRaft(nil) },
		Create:  func(c raft.Configuration) error { return ms.node.StartRaft(&c) },
		Found:   ms.joining.found,
	}
}

// awaitCluster waits until the listed nodes have a cluster with this node in it, or
// can found one.
func (ms *Manager) awaitCluster() {
	b := ms.bootstrap()
	if ms.Cfg.AutoJoin {
		b.Amend = ms.autoJoin
		if ms.Cfg.Members[0].ID == ms.Cfg.ID && !ms.listenForMembers() {
			return
		}
	}
	if err := b.wait(ms.Life.Stopping()); err != nil && !errors.Is(err, ErrStopped) {
		ms.Life.Fatal(err)
	}
}

// join repeats the request to join until this node has entries. One success is not enough, because the node may be
// removed before the leader reaches it.
func (ms *Manager) join() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-ms.Life.Stopping():
			cancel()
		case <-ctx.Done():
		}
	}()
	for b := ms.bootstrap(); ms.replica.Empty(); {
		rest := askAgain
		var err error
		if !b.isMember() {
			err = ms.Cfg.Join(ctx, ms.replica.RaftID, ms.Cfg.NonVoter)
		}
		switch {
		case ms.Life.IsStopping():
			return
		case errors.Is(err, ErrJoinRefused) && ms.replica.Raft() != nil: // it was a member already
			ms.noteRemoved(err.Error(), "")
			return
		case errors.Is(err, ErrJoinRefused):
			ms.Life.Fatal(err)
			return
		case err == nil:
			if ms.replica.Raft() == nil {
				ms.Log.Info("membership confirmed; starting Raft", "raft_id", ms.replica.RaftID)
				if err := ms.node.StartRaft(nil); err != nil {
					if !errors.Is(err, ErrStopped) {
						ms.Life.Fatal(err)
					}
					return
				}
			}
			rest = contactTime
		}
		if !ms.Life.Sleep(rest) {
			return
		}
	}
}

// A node that lists only itself bootstraps a cluster if its directory is empty. But its cluster may have grown
// since, and the node may have lost its disk. A second cluster would then admit the limits again. The remaining
// members keep calling this address, so the node first listens for Config.FoundingWait.

// NoteHello records that a node with a cluster called.
func (ms *Manager) NoteHello(h peer.Hello) {
	if h.HasCluster() {
		ms.caller.CompareAndSwap(nil, &h)
	}
}

// listenForMembers gives the members of an existing cluster time to call. It returns false
// if the node is stopping.
func (ms *Manager) listenForMembers() bool {
	listens, cancel := ms.Awake.Timeout(ms.Cfg.FoundingWait) // what arrived during a pause is read first
	defer cancel()
	select {
	case <-listens.Done():
		return true
	case <-ms.Life.Stopping():
		return false
	}
}

// foundAlone bootstraps a single-node cluster, unless a member of an existing one calls first.
func (ms *Manager) foundAlone() error {
	if !ms.listenForMembers() {
		return ErrStopped
	}
	if !ms.joining.found() { // it was invited
		ms.Life.Go(ms.awaitCluster)
		return nil
	}
	if h := ms.caller.Load(); h != nil {
		ms.Life.Fatal(ms.noSecondCluster(*h))
		return nil
	}
	return ms.node.StartRaft(&raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter, ID: ms.replica.ServerID(), Address: raft.ServerAddress(ms.Self().Peer),
	}}})
}

// noSecondCluster returns the error for an empty node that a member of an existing cluster has called.
func (ms *Manager) noSecondCluster(h peer.Hello) error {
	why := "and already belongs to a cluster"
	if h.Expect != "" {
		why = "and expected " + h.Expect + " here"
	}
	return errors.New(fmt.Sprintf("%s connected to peer address %s %s, but the data directory %s is empty: refusing to bootstrap a second cluster. ", h.RaftID, ms.Self().Peer, why, ms.Cfg.DataDir) +
		fmt.Sprintf("If this node lost its disk, run `limitd cluster remove %s --addr MEMBER` and start it with `--join MEMBER`, where MEMBER is the client address of %s or another member. ", ms.Cfg.ID, datadir.NodeID(h.RaftID)) +
		"If most voters lost theirs, first run `limitd cluster recover` on one that has its data. To bootstrap a separate cluster, use another peer address")
}

// ErrJoinRefused is wrapped by an error of Config.Join that a retry would not fix.
var ErrJoinRefused = errors.New("the cluster refused the join request")
