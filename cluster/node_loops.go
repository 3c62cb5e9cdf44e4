package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/failover"
	"limitd/cluster/internal/formats"
	"limitd/cluster/internal/peerview"
)

const (
	sweepSlots = 4096 // looked at in one step
	sweepMore  = 1024 // dropped in one step: look on at once
)

// maintain does the chores of a node until Close: snapshots when enough has
// changed, sweeping, the free disk.
func (n *Node) maintain() {
	step, check := time.NewTicker(clock.MaxTickInterval), time.NewTicker(env.CheckEvery)
	defer step.Stop()
	defer check.Stop()
	var pace snapshotPace
	pace.rest(snapshotRest / 2)
	for {
		select {
		case <-n.life.Stopping():
			return
		case <-step.C:
			for n.replica.FSM.Sweep(sweepSlots) >= sweepMore {
				if n.life.IsStopping() {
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
			if r := n.replica.Raft(); r != nil {
				n.compactor.setTrailing(r)
			}
		}
	}
}

// proposeTicks keeps an idle leader's log moving, and looks on when that does not
// succeed. A tick may wait for ever, for the turn or for its own entry; the look
// must not.
func (n *Node) proposeTicks() {
	var w clock.Unchanged[achieved]
	one := make(chan struct{}, 1) // holds a token while a tick is under way
	for range n.life.Ticks(env.CheckEvery) {
		n.health.watchWrites(&w)
		select {
		case one <- struct{}{}:
			n.life.Go(func() {
				n.proposer.Tick()
				<-one
			})
		default:
		}
	}
}

// poll asks the other nodes for their status every second, and at once when there
// is a configuration without this node, or a leader that it has not asked yet.
func (n *Node) poll() {
	t := time.NewTicker(env.CheckEvery)
	defer t.Stop()
	var told formats.Versions
	var reminders calendarReminders
	for {
		news := n.replica.Configs.News.Next()
		if n.replica.Configs.IsListed(n.replica.ServerID()) {
			news = nil
		}
		select {
		case <-n.life.Stopping():
			return
		case <-news:
		case <-n.detector.PollRequests():
		case <-t.C:
		}
		if n.replica.Raft() == nil {
			continue // the bootstrap asks
		}
		n.pollOnce()
		n.formats.TellVersions(&told)
		n.health.checkCalendar(&reminders)
	}
}

// pollOnce asks all once, and judges by what they say.
func (n *Node) pollOnce() {
	var (
		mu      sync.Mutex
		asked   sync.WaitGroup
		answers []peerview.Answer
		failed  []string
	)
	for _, m := range n.peers.Roster() {
		if m.RaftID == n.replica.RaftID || m.ID == n.cfg.ID && m.RaftID == "" || m.Peer == n.env.Self().Peer && m.Role != "leader" {
			continue // itself, or who was there before: a node that joins has old members in its log
		}
		asked.Go(func() {
			a := n.peers.AskPeer(m)
			if m.Role == "leader" {
				n.monitor.NoteLeaderPoll(a.Status != nil)
			}
			if m.Role == "leader" || n.peers.IsUnroutable(m.RaftID) {
				n.peers.NoteLeaderRoute(m.RaftID, a)
			}
			mu.Lock()
			answers = append(answers, a)
			if m.RaftID != "" && failover.Missed(m.RaftID, a) {
				failed = append(failed, m.RaftID)
			}
			mu.Unlock()
		})
	}
	asked.Wait()
	n.health.judgeDisks()
	n.monitor.NotePoll(failed)
	n.members.JudgeMembership(answers)
	if !n.members.Retiring() { // the search would keep the empty nodes that it calls from taking part in a restore
		n.peers.FindMoved(answers)
	}
}

// watchLeader announces what raft observes of other nodes' leaderships.
func (n *Node) watchLeader(seen <-chan raft.Observation) {
	for {
		select {
		case <-seen:
			n.monitor.LeaderChanged()
			n.lead.News.Announce()
		case <-n.life.Stopping():
			return
		}
	}
}

// saveClockSamples keeps a recent clock sample on disk until the node stops.
func (n *Node) saveClockSamples() {
	failing := false
	for range n.life.Ticks(env.CheckEvery) {
		err := n.samples.Save(n.replica.Snapshots())
		if err != nil && !failing {
			n.log.Warn("failed to save clock sample; retrying every second", "error", err)
		}
		failing = err != nil
	}
}
