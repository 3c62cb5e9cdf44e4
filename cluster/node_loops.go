package cluster

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
)

const (
	checkEvery = time.Second

	sweepSlots = 4096 // looked at in one step
	sweepMore  = 1024 // dropped in one step: look on at once
)

// maintain does the chores of a node until Close: snapshots when enough has
// changed, sweeping, the free disk.
func (n *Node) maintain() {
	step, check := time.NewTicker(clock.StepEvery), time.NewTicker(checkEvery)
	defer step.Stop()
	defer check.Stop()
	var pace snapshotPace
	pace.rest(snapshotRest / 2)
	for {
		select {
		case <-n.life.stopping:
			return
		case <-step.C:
			for n.replica.fsm.Sweep(sweepSlots) >= sweepMore {
				if n.life.isStopping() {
					return
				}
			}
			n.compactor.snapshotIfDue(&pace)
		case <-check.C:
			n.health.checkDisk()
			n.health.leadElsewhere()
			if !n.wasReady.Load() {
				n.Status() // notes the first readiness, even if nobody asks
			}
			if r := n.replica.raft.Load(); r != nil {
				n.compactor.setTrailing(r)
			}
		}
	}
}

// watchService notices when calls have no leader, or a slow one. It never waits for the disk.
func (n *Node) watchService() {
	t := time.NewTicker(clock.StepEvery)
	defer t.Stop()
	for {
		select {
		case <-n.life.stopping:
			return
		case <-t.C:
			n.outage.check()
			n.slow.check()
		}
	}
}

// pingLeader pings as a follower, and expects pings as the leader. Its intervals are random, because
// regular ones could always miss the pauses of a CPU quota.
func (n *Node) pingLeader() {
	every := n.trips.scaled(pingEvery)
	for sleep(every/2+rand.N(every), n.life.stopping) {
		n.trips.measure()
		n.reach.expectPing()
	}
}

// proposeTicks keeps an idle leader's log moving, and looks on when that does not
// succeed. A tick may wait for ever, for the turn or for its own entry; the look
// must not.
func (n *Node) proposeTicks() {
	t := time.NewTicker(checkEvery)
	defer t.Stop()
	var w clock.Lasting[achieved]
	one := make(chan struct{}, 1) // holds a token while a tick is under way
	for {
		select {
		case <-n.life.stopping:
			return
		case <-t.C:
		}
		n.health.watchWrites(&w)
		select {
		case one <- struct{}{}:
			n.life.background.Go(func() {
				n.proposer.tick()
				<-one
			})
		default:
		}
	}
}

// poll asks the other nodes for their status every second, and at once when there
// is a configuration without this node, or a leader that it has not asked yet.
func (n *Node) poll() {
	t := time.NewTicker(checkEvery)
	defer t.Stop()
	var told versions
	var reminders calendarReminders
	for {
		news := n.replica.configs.news.next()
		if n.replica.configs.isListed(n.replica.serverID()) {
			news = nil
		}
		select {
		case <-n.life.stopping:
			return
		case <-news:
		case <-n.detector.pollNow:
		case <-t.C:
		}
		if n.replica.raft.Load() == nil {
			continue // the bootstrap asks
		}
		n.pollOnce()
		n.formats.tellVersions(&told)
		n.health.checkCalendar(&reminders)
	}
}

// pollOnce asks all once, and judges by what they say.
func (n *Node) pollOnce() {
	var (
		mu      sync.Mutex
		asked   sync.WaitGroup
		answers []bootAnswer
		failed  []string
	)
	for _, m := range n.peers.roster() {
		if m.RaftID == n.replica.raftID || m.ID == n.cfg.ID && m.RaftID == "" || m.Peer == n.cfg.self().Peer && m.Role != "leader" {
			continue // itself, or who was there before: a node that joins has old members in its log
		}
		asked.Go(func() {
			a := n.peers.askPeer(m)
			if m.Role == "leader" {
				n.outage.notePoll(a.status != nil)
			}
			if m.Role == "leader" || n.peers.unroutable.Load() == m.RaftID {
				n.peers.noteLeaderRoute(m.RaftID, a)
			}
			mu.Lock()
			answers = append(answers, a)
			if m.RaftID != "" && missed(m.RaftID, a) {
				failed = append(failed, m.RaftID)
			}
			mu.Unlock()
		})
	}
	asked.Wait()
	n.health.judgeDisks()
	n.reach.notePoll(failed)
	n.members.judgeMembership(answers)
	n.peers.findMoved(answers)
}

// watchLeader announces what raft observes of other nodes' leaderships.
func (n *Node) watchLeader(seen <-chan raft.Observation) {
	for {
		select {
		case <-seen:
			n.outage.unanswered.Store(0)
			n.lead.news.announce()
		case <-n.life.stopping:
			return
		}
	}
}

// saveClockSamples keeps a recent clock sample on disk until the node stops.
func (n *Node) saveClockSamples() {
	t := time.NewTicker(checkEvery)
	defer t.Stop()
	failing := false
	for {
		select {
		case <-n.life.stopping:
			return
		case <-t.C:
		}
		err := n.samples.Save(n.replica.snapshots())
		if err != nil && !failing {
			n.log.Warn("failed to save clock sample; retrying every second", "error", err)
		}
		failing = err != nil
	}
}
