package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/leadership"
	"limitd/cluster/internal/reconfig"
	"limitd/cluster/internal/replica"
	"limitd/fsm"
)

// The leader makes one change at a time. Raft refuses it unless base is still the newest configuration,
// so the checks that were made on base still hold.

// makeChange makes a change on the leader. On another node, it returns a temporary error.
func (ms *Manager) makeChange(ctx context.Context, c reconfig.Change) error {
	if c.Op == reconfig.ChangeTransfer {
		return ms.transfers.HandOver(c.ID)
	}
	release, err := ms.lockChanges(ctx)
	if err != nil {
		return err
	}
	defer release()
	base, err := ms.settledConfiguration(ctx)
	if err != nil {
		return err
	}
	switch c.Op {
	case reconfig.ChangeJoin:
		return ms.takeIn(ctx, base, c)
	case changeRejoin:
		return ms.rejoin(ctx, base, c)
	case changeBalance:
		return ms.balance(ctx, base)
	}
	s, ok := replica.FindServer(base.Servers, c.ID)
	if !ok {
		return ms.notMember(base, c)
	}
	switch c.Op {
	case reconfig.ChangePromote, changeGrant:
		return ms.promote(ctx, base, s, c)
	case reconfig.ChangeDemote, reconfig.ChangeRemove:
		return ms.takeOut(ctx, base, s, c)
	}
	return fmt.Errorf("unknown membership change %.40q: the nodes run different versions", string(c.Op))
}

// lockChanges waits until no other change is being made on this node.
func (ms *Manager) lockChanges(ctx context.Context) (release func(), err error) {
	select {
	case ms.changing <- struct{}{}:
		return func() { <-ms.changing }, nil
	case <-ctx.Done():
		return nil, reconfig.Later("another membership change is in progress")
	case <-ms.Life.Stopping():
		return nil, reconfig.Later("the node is stopping")
	}
}

// notMember returns the result of a change that names no member. Removing a listed node or a former member
// succeeds, so that a removal can be repeated.
func (ms *Manager) notMember(base replica.Configuration, c reconfig.Change) error {
	if s, ok := replica.FindServer(base.Servers, datadir.NodeID(c.ID)); ok {
		return fmt.Errorf("%s is not a member of the cluster; member %s has Raft ID %s", c.ID, datadir.NodeID(c.ID), s.ID)
	}
	if _, listed := env.FindMember(ms.Cfg.Members, c.ID); c.Op == reconfig.ChangeRemove && (listed || ms.replica.Configs.HasSeen(c.ID)) {
		return nil
	}
	return fmt.Errorf("%s is not a member of the cluster: see `limitd cluster nodes`", c.ID)
}

// settledConfiguration waits until this node may decide as leader and its newest
// configuration is committed.
func (ms *Manager) settledConfiguration(ctx context.Context) (replica.Configuration, error) {
	for {
		if leader, _ := ms.peers.Leader(); leader != ms.replica.ServerID() {
			return replica.Configuration{}, reconfig.Later("the leader changed")
		}
		if c, committed := ms.replica.NewestConfiguration(); committed && ms.lead.Leading() {
			return c, nil
		}
		news := ms.replica.Configs.News.Next()
		select {
		case <-news:
		case <-time.After(ms.Cfg.Heartbeat / 10):
		case <-ctx.Done():
			return replica.Configuration{}, reconfig.Later("the leader cannot commit: a majority of the voters is unreachable")
		case <-ms.Life.Stopping():
			return replica.Configuration{}, reconfig.Later("the node is stopping")
		}
	}
}

// promote gives a non-voter its vote, if it is caught up.
func (ms *Manager) promote(ctx context.Context, base replica.Configuration, s raft.Server, c reconfig.Change) error {
	if s.Suffrage == raft.Voter {
		return nil
	}
	status, err := ms.caughtUp(s)
	if err != nil {
		return err
	}
	if c.Op == changeGrant && !status.WantsVoteAt(base.Index) {
		return reconfig.Later(replica.NodeID(s) + " has not requested promotion or has an outdated configuration")
	}
	if !c.Force {
		if err := ms.checkQuorum(ctx, fmt.Sprintf("after promoting %s there are", replica.NodeID(s)), append(replica.Voters(base.Servers), s)); err != nil {
			return err
		}
	}
	ms.promoted = s.ID
	return ms.submit(ctx, func(r *raft.Raft) raft.Future {
		return r.AddVoter(s.ID, s.Address, base.Index, ms.Cfg.Heartbeat)
	})
}

// takeOut demotes or removes a member. If that is the leader, it hands over, and the caller retries with its
// successor.
func (ms *Manager) takeOut(ctx context.Context, base replica.Configuration, s raft.Server, c reconfig.Change) error {
	removes := c.Op == reconfig.ChangeRemove
	if s.Suffrage != raft.Voter && !removes {
		return ms.leavePool(base, s)
	}
	if s.Suffrage == raft.Voter {
		rest := slices.DeleteFunc(replica.Voters(base.Servers), func(v raft.Server) bool { return v.ID == s.ID })
		doing := "demoting"
		if removes {
			doing = "removing"
		}
		if len(rest) == 0 {
			return fmt.Errorf("%s is the only voter: promote another member first", replica.NodeID(s))
		}
		if !c.Force {
			if err := ms.checkQuorum(ctx, fmt.Sprintf("after %s %s there are", doing, replica.NodeID(s)), rest); err != nil {
				return err
			}
		}
	}
	if s.ID == ms.replica.ServerID() {
		if err := ms.transfers.HandOver(""); err != nil {
			return reconfig.Later(fmt.Sprintf("%s is the leader and cannot transfer leadership: %v", replica.NodeID(s), err))
		}
		return reconfig.Later(replica.NodeID(s) + " transferred leadership, and the new leader must make the change")
	}
	if c.Op == reconfig.ChangeDemote {
		if err := ms.leavePool(base, s); err != nil {
			return err
		}
	}
	return ms.submit(ctx, func(r *raft.Raft) raft.Future {
		if removes {
			return r.RemoveServer(s.ID, base.Index, ms.Cfg.Heartbeat)
		}
		return r.DemoteVoter(s.ID, base.Index, ms.Cfg.Heartbeat)
	})
}

// submit passes a change to Raft, and waits until it is committed.
func (ms *Manager) submit(ctx context.Context, change func(*raft.Raft) raft.Future) error {
	if ms.lead.Transferring() { // the successor must have the whole log
		return reconfig.Later("the leader is transferring leadership")
	}
	err := ms.Life.Await(ctx, change(ms.replica.Raft()))
	switch {
	case err == nil:
		return nil
	case leadership.OutcomeOf(err) == fsm.Refused:
		return reconfig.Later("the leader changed or is transferring leadership")
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown), errors.Is(err, env.ErrClosed),
		ctx.Err() != nil, ms.Disk.Failed() != nil:
		return &reconfig.VerdictError{Verdict: reconfig.VerdictInDoubt, Err: fmt.Errorf("the change was not committed in time: %w", err)}
	}
	return reconfig.Later("Raft rejected the change: " + err.Error()) // the configuration has changed
}

// checkQuorum refuses a change unless a quorum of the resulting voters is reachable and caught up. It waits up to
// two heartbeat timeouts for that, because a new leader has not heard from all voters yet, and a busy voter may be
// behind for a moment.
func (ms *Manager) checkQuorum(ctx context.Context, what string, after []raft.Server) error {
	end := time.After(2 * ms.Cfg.Heartbeat)
	for {
		err := quorumAfter(what, after, ms.shortOf)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(ms.Cfg.Heartbeat / 20):
		case <-end:
			return err
		case <-ctx.Done():
			return err
		case <-ms.Life.Stopping():
			return err
		}
	}
}

// healthy reports whether a member is this node, or has acknowledged a request within two heartbeat timeouts.
func (ms *Manager) healthy(id raft.ServerID) bool {
	if id == ms.replica.ServerID() {
		return true
	}
	ack, ok := ms.lease.LastAck(id, ms.replica.Raft().CurrentTerm())
	return ok && ms.Clock.Boot()-ack.Heard <= 2*int64(ms.Cfg.Heartbeat)
}

// shortOf returns why a voter would not count towards a quorum now, or "". Heartbeats are not enough, because a
// voter can answer them without receiving the log.
func (ms *Manager) shortOf(id raft.ServerID) string {
	switch {
	case id == ms.replica.ServerID():
		return ""
	case !ms.healthy(id):
		return "does not answer"
	}
	if lacks := ms.lacks(id); lacks > CaughtUpEntries {
		return fmt.Sprintf("is %d log entries behind (limit %d)", lacks, CaughtUpEntries)
	}
	return ""
}

// lacks is how many entries of this leader's log a member is not known to have.
func (ms *Manager) lacks(id raft.ServerID) uint64 {
	r := ms.replica.Raft()
	last := r.LastIndex()
	ack, _ := ms.lease.LastAck(id, r.CurrentTerm())
	return last - min(ack.Match, last)
}

// quorumAfter returns an error unless a majority of these voters counts towards a quorum.
func quorumAfter(what string, after []raft.Server, shortOf func(raft.ServerID) string) error {
	var short, why []string
	for _, s := range after {
		if w := shortOf(s.ID); w != "" {
			short, why = append(short, replica.NodeID(s)), append(why, replica.NodeID(s)+" "+w)
		}
	}
	need := len(after)/2 + 1
	if len(after)-len(short) >= need {
		return nil
	}
	who, are := strings.Join(short, " and "), "are"
	if len(short) == 1 {
		are = "is"
	}
	return fmt.Errorf("%s %d voters and %d must answer and be caught up; %s: wait for %s or remove %s first; FORCE skips this check, at the risk that nothing is admitted until %s %s back",
		what, len(after), need, strings.Join(why, " and "), who, who, who, are)
}
