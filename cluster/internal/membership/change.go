package membership

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/reconfig"
	"limitd/cluster/internal/replica"
	"limitd/fsm"
)

// Operators cannot ask for these changes. A node sends only the first; the others stay inside the leader.
const (
	changeRejoin  reconfig.ChangeOp = "rejoin"  // a join that first removes the member whose data directory the node has lost
	changeBalance reconfig.ChangeOp = "balance" // the next step of votes.Next
	changeGrant   reconfig.ChangeOp = "grant"   // a promotion, if the member itself still wants a vote
	changeToSpare reconfig.ChangeOp = "spare"   // a demotion after which the member stays in the pool
)

// ErrRemoved is why a node stops that is no longer a member. See Config.Removed.
var ErrRemoved = errors.New("removed from the cluster")

const (
	changeTime  = 10 * time.Second // for all attempts
	attemptTime = changeTime / 2   // for one, since the leader may change
)

// Change has the leader make a change, and retries temporary failures for about changeTime.
func (ms *Manager) Change(c reconfig.Change) error {
	if ms.replica.Raft() == nil {
		return reconfig.NotNow("this node is not in a cluster yet: %w", reconfig.ErrNotNow)
	}
	if err := ms.checkChange(&c); err != nil {
		return err
	}
	ctx, cancel := ms.Awake.Timeout(changeTime)
	defer cancel()
	end := time.Now().Add(changeTime)
	first, _ := ms.peers.Leader()
	inDoubt := false
	for {
		err := ms.order(c, min(attemptTime, time.Until(end)))
		switch reconfig.VerdictOf(err) {
		case reconfig.VerdictLater:
		case reconfig.VerdictInDoubt:
			inDoubt = true
		default:
			return err
		}
		select {
		case <-ctx.Done():
		case <-ms.Life.Stopping():
		case <-time.After(ms.Cfg.Heartbeat / 4):
			if now, _ := ms.peers.Leader(); c.Op == reconfig.ChangeTransfer && c.ID == "" && now != "" && now != first {
				return nil
			}
			continue
		}
		if inDoubt && c.Op != reconfig.ChangeJoin { // a join may be asked for again as it is
			return fmt.Errorf("the outcome of the change is unknown (%v): check `limitd cluster nodes`", err)
		}
		return err
	}
}

// checkChange validates a change, and replaces a node ID with its present Raft ID. A retry then cannot affect a
// later member with the same name.
func (ms *Manager) checkChange(c *reconfig.Change) error {
	switch c.Op {
	case reconfig.ChangeJoin:
		if c.ID == "" {
			return errors.New("join: node ID is required")
		}
		return ms.checkPeerAddress(c.Peer)
	case reconfig.ChangeLeave:
		c.Op, c.ID = reconfig.ChangeRemove, ms.replica.RaftID
		return nil
	case reconfig.ChangeTransfer:
		return nil
	case reconfig.ChangePromote, reconfig.ChangeDemote, reconfig.ChangeRemove:
	default:
		return fmt.Errorf("unknown membership change %.40q", string(c.Op))
	}
	if c.ID == "" {
		return fmt.Errorf("%s: node ID is required", c.Op)
	}
	if s, ok := replica.FindServer(ms.replica.Configuration().Servers, c.ID); ok {
		c.ID = string(s.ID)
	}
	return nil
}

// order gives the change to the leader once.
func (ms *Manager) order(c reconfig.Change, left time.Duration) error {
	leader, addr := ms.peers.Leader()
	switch leader {
	case "":
		ms.peers.AwaitLeader(min(left, ms.Cfg.Election))
		return reconfig.Later("no leader is known")
	case ms.replica.ServerID():
		ctx, cancel := ms.Awake.Timeout(left)
		defer cancel()
		return ms.makeChange(ctx, c)
	}
	return sendChange(ms.peers.Port.Call, string(leader), addr, c, left)
}

// sendChange sends a change to the leader at addr.
func sendChange(call func(string, uint8, []byte, time.Duration) ([]byte, fsm.Outcome), leader, addr string, c reconfig.Change, left time.Duration) error {
	b, err := json.Marshal(c)
	if err != nil {
		return err
	}
	reply, o := call(addr, peer.KindChange, b, left)
	who := datadir.NodeID(leader) + ", the leader,"
	switch {
	case o == fsm.Refused:
		return reconfig.Later(who + " is unreachable or has lost leadership")
	case o != fsm.Applied || len(reply) == 0 || reply[0] > byte(reconfig.VerdictInDoubt):
		return &reconfig.VerdictError{Verdict: reconfig.VerdictInDoubt, Err: errors.New(who + " did not answer")}
	case reply[0] != byte(reconfig.VerdictDone):
		return &reconfig.VerdictError{Verdict: reconfig.Verdict(reply[0]), Err: errors.New(string(reply[1:]))}
	}
	return nil
}

// AnswerChange handles peer.KindChange. The request is a Change in JSON. The reply is the verdict's byte, followed
// by the text of any error.
func (ms *Manager) AnswerChange(payload []byte, timeout time.Duration, reply func([]byte)) {
	ms.Life.Go(func() {
		if leader, _ := ms.peers.Leader(); leader != ms.replica.ServerID() {
			reply(nil)
			return
		}
		ctx, cancel := ms.Awake.Timeout(timeout * 9 / 10) // the answer must arrive before the caller gives up
		defer cancel()
		var c reconfig.Change
		err := json.Unmarshal(payload, &c)
		if err == nil {
			err = ms.makeChange(ctx, c)
		}
		if err == nil {
			reply([]byte{byte(reconfig.VerdictDone)})
			return
		}
		reply(append([]byte{byte(reconfig.VerdictOf(err))}, err.Error()...))
	})
}
