package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/datadir"
	"limitd/mutant"
)

// transfers moves leadership to another voter.
type transfers struct {
	cfg      *Config
	clock    Clock
	awake    *clock.Awake
	life     *lifecycle
	replica  *replica
	lead     *leaderState
	lease    *readLease
	proposer *proposer

	transferred atomic.Int64 // boot clock of the end of the newest transfer, or of the newest order to lead
}

// closeEnough is how many entries a voter may lack to be handed the leadership.
const closeEnough = 64

// transferTime bounds the wait for the batch in flight, and then the transfer.
func (tr *transfers) transferTime() time.Duration { return 4*tr.cfg.Election + time.Second }

// handOver makes another voter the leader. While it goes on this node neither
// decides nor answers from its state: the other one may lead any moment.
func (tr *transfers) handOver(id string) error {
	if !tr.lead.transferring.CompareAndSwap(false, true) {
		return passing("a leadership transfer is in progress")
	}
	defer tr.lead.news.announce()
	defer tr.lead.transferring.Store(false)
	if wait := tr.rest(); wait > 0 {
		return passing(fmt.Sprintf("a leadership transfer has just ended: another one may begin in %s", wait.Round(10*time.Millisecond)))
	}
	to, err := tr.successor(id)
	if err != nil {
		return err
	}
	if to.ID == tr.replica.serverID() {
		return nil
	}
	ctx, cancel := tr.awake.Timeout(tr.transferTime())
	defer cancel()
	select { // what is in flight shall be answered by this node
	case tr.proposer.turn <- struct{}{}:
		defer tr.proposer.endTurn()
	case <-ctx.Done():
		return passing("timed out waiting for the batch in flight")
	case <-tr.life.stopping:
		return errClosed
	}
	defer func() { tr.transferred.Store(tr.clock.Boot()) }()

	r := tr.replica.raft.Load()
	tr.lease.cede()
	ends, cancel := tr.awake.Timeout(tr.transferTime()) // whatever the turn took
	defer cancel()
	err = tr.life.await(ends, r.LeadershipTransferToServer(to.ID, to.Address))
	if errors.Is(err, context.Canceled) { // only by its end
		tr.life.fatal(errors.New("leadership transfer is stuck and Raft rejects writes: restart this node"))
		return err
	}
	if err != nil {
		err = passing(fmt.Sprintf("leadership transfer to %s failed: %v", datadir.NodeID(string(to.ID)), err))
	}
	return err
}

// rest is for how long this node hands over to nobody because it has just done so, 0:
// it may.
func (tr *transfers) rest() time.Duration {
	at := tr.transferred.Load()
	if at == 0 || mutant.On("transfer-without-guard") {
		return 0
	}
	return max(2*tr.cfg.Election-time.Duration(tr.clock.Boot()-at), 0)
}

// successor picks whom to hand over to.
func (tr *transfers) successor(id string) (raft.Server, error) {
	r := tr.replica.raft.Load()
	term, last, boot := r.CurrentTerm(), r.LastIndex(), tr.clock.Boot()
	var best raft.Server
	var bestMatch uint64
	for _, s := range tr.replica.configuration().Servers {
		name := datadir.NodeID(string(s.ID))
		if id != "" && name != id && string(s.ID) != id {
			continue
		}
		if s.ID == tr.replica.serverID() {
			if id != "" {
				return s, nil
			}
			continue
		}
		ack, ok := tr.lease.acks.peer(s.ID, term)
		var err error
		switch {
		case s.Suffrage != raft.Voter:
			err = fmt.Errorf("%s is not a voter", name)
		case mutant.On("transfer-without-guard"):
			best = s
		case !ok || boot-ack.sent > int64(tr.cfg.Heartbeat):
			err = fmt.Errorf("%s does not answer", name)
		case ack.match+closeEnough < last:
			err = fmt.Errorf("%s is %d log entries behind", name, last-ack.match)
		case best.ID == "" || ack.match > bestMatch:
			best, bestMatch = s, ack.match
		}
		if id != "" && err != nil {
			return raft.Server{}, fmt.Errorf("cannot transfer leadership: %w", err)
		}
	}
	if best.ID == "" {
		if id != "" {
			return raft.Server{}, fmt.Errorf("%s is not a member of the cluster", id)
		}
		return raft.Server{}, notNow("no other voter is reachable and caught up")
	}
	return best, nil
}

// passTime is how long a leader that must not go on waits for its successor to have
// the message.
const passTime = 200 * time.Millisecond

// cedeAtTheEnd is the last thing that a leader does that must not go on: it spares
// the others the wait for its heartbeats.
func (tr *transfers) cedeAtTheEnd() {
	if !tr.replica.leads() {
		return
	}
	tr.replica.trans.early.await(passTime) // only a voter with the newest entry can win
	if _, answer, err := tr.pass(); err == nil {
		select {
		case <-answer:
		case <-time.After(passTime):
		}
	}
}

// pass has another voter stand for election at once, and says which one and where its
// answer comes. Raft has no part in it: its main loop may wait for the disk, or have
// failed. The successor may be elected any moment from now on, for two election
// timeouts, whatever the voters acknowledge meanwhile.
func (tr *transfers) pass() (to raft.Server, answer <-chan error, err error) {
	to, err = tr.successor("")
	if err != nil {
		return to, nil, err
	}
	boot := tr.clock.Boot()
	tr.lease.acks.discount(boot+2*int64(tr.cfg.Election), tr.replica.configuration())
	tr.transferred.Store(boot)
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(tr.replica.serverID()), Addr: []byte(tr.cfg.self().Peer),
	}}
	done := make(chan error, 1)
	go func() {
		tr.lease.cede()
		done <- tr.replica.trans.TimeoutNow(to.ID, to.Address, req, &raft.TimeoutNowResponse{})
	}()
	return to, done, nil
}
