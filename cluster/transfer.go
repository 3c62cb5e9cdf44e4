package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/datadir"
)

// transfers moves leadership to another voter (Raft thesis, 3.10).
//
// It does not use Raft's LeadershipTransfer, which rejects writes until its last request to
// the successor has ended. If the successor hangs, that takes seconds or never happens.
type transfers struct {
	cfg      *Config
	clock    Clock
	awake    *clock.Awake
	life     *lifecycle
	replica  *replica
	peers    *peerView
	lead     *leaderState
	lease    *readLease
	proposer *proposer
	notices  *notices

	running     sync.Mutex   // held by handOver
	transferred atomic.Int64 // boot clock of the end of the newest transfer, or of the newest order to lead
}

// closeEnough is how many entries a voter may lack to be handed the leadership.
const closeEnough = 64

// transferTime bounds the wait for the batch in flight.
func (tr *transfers) transferTime() time.Duration { return 4*tr.cfg.Election + time.Second }

// handOver makes another voter the leader. This node keeps deciding until that voter has
// shown that it runs. From then on it neither decides nor answers from its state, until it
// is deposed or gives up.
//
// Unless its disk has stalled, the leader first checks that the successor answers, and keeps
// serving meanwhile. A transfer to a hung node fails after one raft.heartbeat. If the successor
// hangs during the transfer, the leader resumes after half a raft.heartbeat, or after raft.election
// if the successor had accepted.
func (tr *transfers) handOver(id string) error {
	if !tr.running.TryLock() {
		return passing("a leadership transfer is in progress")
	}
	defer tr.running.Unlock()
	if wait := tr.rest(); wait > 0 {
		return passing(fmt.Sprintf("a leadership transfer has just ended: another one may begin in %s", wait.Round(10*time.Millisecond)))
	}
	term := tr.replica.raft.Load().CurrentTerm()
	to, err := tr.liveSuccessor(id, term)
	if err != nil || to.ID == tr.replica.serverID() {
		return err
	}

	tr.notices.announceHandOver()
	tr.lead.transferring.Store(true)
	defer tr.lead.news.announce()
	defer tr.lead.transferring.Store(false)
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
	err = tr.yieldTo(to, term)
	tr.transferred.Store(tr.clock.Boot())
	if err != nil {
		return passing(fmt.Sprintf("leadership transfer to %s failed: %v", name(to), err))
	}
	return nil
}

// liveSuccessor is successor among the voters that acknowledge a request sent from now on.
// One that has just hung still looks healthy by its earlier replies.
func (tr *transfers) liveSuccessor(id string, term uint64) (raft.Server, error) {
	asked := tr.clock.Boot()
	to, err := tr.successor(id)
	if err != nil {
		return to, err
	}
	least := tr.drawback(to.ID)
	tr.poll(tr.cfg.Heartbeat, func() bool {
		to, err = tr.successorSince(id, asked)
		if err == nil && tr.drawback(to.ID) > least {
			return false // it has only answered first
		}
		return err == nil || !tr.leadsIn(term)
	})
	if err != nil && !tr.leadsIn(term) {
		return to, passing("the leader changed")
	}
	return to, err
}

// yieldTo waits until a voter has the whole log, orders it to stand for election, and waits
// until this node is deposed. The caller holds the turn.
func (tr *transfers) yieldTo(to raft.Server, term uint64) error {
	caughtUp := func() bool {
		ack, _ := tr.lease.acks.peer(to.ID, term)
		return ack.match >= tr.replica.raft.Load().LastIndex()
	}
	silent := func() bool { return !tr.lease.inContact(to.ID, term) }
	tr.poll(tr.cfg.Election, func() bool { return caughtUp() || silent() })
	if !tr.leadsIn(term) {
		return errNotLeading
	}
	if !caughtUp() {
		return errors.New("it did not catch up")
	}

	// Once the voter has accepted, it may be silent while it stores its vote, and a write
	// would make it lose the election.
	answer := tr.order(to, term)
	var refusal error
	answered := false
	tr.poll(tr.cfg.Election, func() bool {
		select {
		case refusal = <-answer:
			answered = true
		default:
		}
		return !tr.leadsIn(term) || refusal != nil || !answered && silent()
	})
	if !tr.leadsIn(term) {
		return nil
	}
	return cmp.Or(refusal, errors.New("it did not start an election"))
}

func (tr *transfers) leadsIn(term uint64) bool {
	return tr.replica.leads() && tr.replica.raft.Load().CurrentTerm() == term
}

// poll returns when done reports true, the process has run for limit, or the node stops.
func (tr *transfers) poll(limit time.Duration, done func() bool) {
	ctx, cancel := tr.awake.Timeout(limit)
	defer cancel()
	for !done() && ctx.Err() == nil {
		if !sleep(time.Millisecond, tr.life.stopping) {
			return
		}
	}
}

// rest is for how long this node hands over to nobody because it has just done so, 0:
// it may.
func (tr *transfers) rest() time.Duration {
	at := tr.transferred.Load()
	if at == 0 {
		return 0
	}
	return max(2*tr.cfg.Election-time.Duration(tr.clock.Boot()-at), 0)
}

// successor picks whom to hand over to.
func (tr *transfers) successor(id string) (raft.Server, error) {
	return tr.successorSince(id, tr.clock.Boot()-int64(tr.cfg.Heartbeat))
}

// successorSince picks among the voters that acknowledged a request sent at boot time since
// or later. It prefers the least drawback, then the longest log, and then the latest sign of life.
func (tr *transfers) successorSince(id string, since int64) (raft.Server, error) {
	r := tr.replica.raft.Load()
	term, last := r.CurrentTerm(), r.LastIndex()
	var best raft.Server
	var bestAck peerAck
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
		case !ok || ack.sent < since:
			err = fmt.Errorf("%s does not answer", name)
		case ack.match+closeEnough < last:
			err = fmt.Errorf("%s is %d log entries behind", name, last-ack.match)
		case best.ID != "" && tr.drawback(s.ID) != tr.drawback(best.ID):
			if tr.drawback(s.ID) < tr.drawback(best.ID) {
				best, bestAck = s, ack
			}
		case best.ID == "" || ack.match > bestAck.match, ack.match == bestAck.match && ack.sent > bestAck.sent:
			best, bestAck = s, ack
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

// drawback ranks a voter as a successor; 0 is best. One that is slow or stopping would soon hand over again.
func (tr *transfers) drawback(id raft.ServerID) int {
	switch {
	case tr.peers.isStopping(id):
		return 2
	case tr.peers.isSlow(id):
		return 1
	}
	return 0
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
	term := tr.replica.raft.Load().CurrentTerm()
	to, err = tr.successor("")
	if err != nil {
		return to, nil, err
	}
	tr.notices.announceHandOver()
	boot := tr.clock.Boot()
	tr.lease.acks.discount(boot+2*int64(tr.cfg.Election), tr.replica.configuration())
	tr.transferred.Store(boot)
	return to, tr.order(to, term), nil
}
