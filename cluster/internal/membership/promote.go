package membership

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/reconfig"
	"limitd/cluster/internal/replica"
)

// A non-voter is promoted only if it is close enough not to delay commits.
const (
	CaughtUpEntries = 1000        // of the log that it may lack
	CaughtUpTime    = time.Second // of cluster time by which its state may be behind
)

// promoteCaughtUp promotes the non-voters that want a vote, until the node stops. Each member stores that wish
// itself (intent.go), so it survives a change of leader.
func (ms *Manager) promoteCaughtUp() {
	said := map[raft.ServerID]string{} // why it has no vote yet, as the log was told
	for range ms.Life.Ticks(env.CheckEvery) {
		if !ms.lead.Leading() {
			clear(said)
			continue
		}
		for _, s := range ms.replica.CommittedConfiguration().Servers {
			if s.Suffrage == raft.Voter || ms.replica.IsSpare(s) || !ms.asksForVote(s) {
				continue
			}
			err := ms.promoteOne(s.ID)
			switch {
			case err == nil:
				ms.Log.Info("promoted member to voter", "peer", s.ID)
				delete(said, s.ID)
			case !errors.Is(err, reconfig.ErrNotNow) && said[s.ID] != err.Error():
				ms.Log.Info("cannot promote member yet", "peer", s.ID, "reason", err)
				said[s.ID] = err.Error()
			}
		}
	}
}

// asksForVote reports whether a member's latest status asks for a vote. That may be outdated, so promote asks
// again.
func (ms *Manager) asksForVote(s raft.Server) bool {
	p, ok := ms.peers.PolledPeer(replica.NodeID(s))
	return ok && p.Status.RaftID == string(s.ID) && p.Status.WantsVote
}

func (ms *Manager) promoteOne(id raft.ServerID) error {
	ctx, cancel := ms.Awake.Timeout(changeTime / 2)
	defer cancel()
	return ms.makeChange(ctx, reconfig.Change{Op: changeGrant, ID: string(id)})
}

// caughtUp returns a member's present status, or an error if it is stopping or too far behind to vote.
func (ms *Manager) caughtUp(s raft.Server) (peerview.Status, error) {
	now := ms.replica.FSM.Time()
	if why := ms.shortOf(s.ID); why != "" {
		return peerview.Status{}, fmt.Errorf("%s %s", replica.NodeID(s), why)
	}
	status, err := peerview.AskStatus(ms.peers.Port, ms.replica.AddressOf(s), env.CheckEvery)
	if err != nil {
		return status, fmt.Errorf("cannot get the status of %s: %w", replica.NodeID(s), err)
	}
	if status.Stopping {
		return status, fmt.Errorf("%s is stopping", replica.NodeID(s))
	}
	if status.Time == 0 {
		return status, fmt.Errorf("%s is not caught up: it has not applied anything yet", replica.NodeID(s))
	}
	if behind := time.Duration(now - status.Time); behind > CaughtUpTime {
		return status, fmt.Errorf("%s is not caught up: its state is %s behind (limit %s)", replica.NodeID(s), behind.Round(time.Millisecond), CaughtUpTime)
	}
	return status, nil
}
